// A whiteboard as one node: a multicast group for the strokes, a state machine for the catalogue, and files.
import { jsonCodec, valueState } from '@grp/gms';
import { gms, openNode, raftMachine, swim } from '@grp/node';

/** The titles of the saved drawings. Every node applies the same commands in the same order. */
function createCatalogue() {
  let titles = new Map();
  return {
    apply({ title, file }) {
      if (titles.has(title)) throw new Error(`the title ${title} is taken`);
      return titles.set(title, file).size;
    },
    query: () => Object.fromEntries(titles),
    snapshot: () => titles,
    restore: (saved) => (titles = saved),
  };
}

/** `cluster` has the options of the node, such as `bind`, `join`, `expect`, `dataDir` and `keyFile`. */
export async function openWhiteboard(cluster) {
  let strokes = [];
  const drawing = gms({
    codec: jsonCodec,
    state: valueState({ capture: () => strokes, restore: (all) => (strokes = all) }),
    onMessage: ({ payload }) => strokes.push(payload),
  });
  const catalogue = raftMachine({ group: 'catalogue', stateMachine: createCatalogue() });
  const node = await openNode({ ...cluster, roles: ['dfs'], extraRoles: [drawing, catalogue] });

  return {
    node,
    members: () => node.service(swim).members(),
    strokes: () => strokes,
    draw: (stroke) => node.service(drawing).multicast(stroke),
    async save(title) {
      const file = `drawings/${crypto.randomUUID()}.json`;
      await node.files.put(file, Buffer.from(JSON.stringify(strokes)));
      await node.service(catalogue).propose({ title, file });
    },
    saved: () => node.service(catalogue).read(null),
  };
}
