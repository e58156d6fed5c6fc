// Builds the error for a command that does not exist, with a hint at what the user probably meant. help.ts calls it.
//
// Most commands consist of a topic and a verb: `grp kv put` has the id `kv:put`. The guesses come from the tables of
// synonyms below, and otherwise from similar spelling. They are only printed, never run.
import type { GrpError } from '@grp/core';
import { cliError, invocation, startCommandOf } from './frame/errors.ts';
import { nearestName } from '@grp/core/internal';

/** Maps verbs of other tools to the verbs of grp. The first verb in the list that the topic has is suggested. */
const synonyms: ReadonlyMap<string, readonly string[]> = new Map(
  Object.entries({
    stop: ['down'],
    halt: ['down'],
    create: ['up', 'put'],
    signup: ['register'],
    run: ['up', 'start'],
    start: ['up', 'run'],
    up: ['start'],
    set: ['put'],
    write: ['put', 'send', 'mcast'],
    add: ['put', 'join'],
    upload: ['put'],
    cp: ['put'],
    read: ['get', 'history', 'tail'],
    cat: ['get'],
    download: ['get'],
    list: ['ls', 'rooms', 'groups', 'members', 'view', 'status'],
    ls: ['rooms', 'groups', 'members', 'view', 'status'],
    channels: ['groups', 'rooms'],
    show: ['status', 'get', 'view'],
    ps: ['status'],
    info: ['status', 'stat', 'view'],
    status: ['view', 'store', 'members'],
    members: ['view', 'status'],
    nodes: ['members', 'status', 'view'],
    peers: ['members', 'status', 'view'],
    log: ['logs'],
    logs: ['log', 'events', 'runs'],
    keys: ['ls'],
    msg: ['send'],
    send: ['mcast', 'event'],
    post: ['send', 'mcast'],
    say: ['send', 'mcast'],
    publish: ['mcast', 'send', 'event'],
    broadcast: ['mcast', 'event'],
    multicast: ['mcast'],
    watch: ['tail', 'events'],
    tail: ['watch', 'logs', 'events'],
    listen: ['tail', 'watch', 'events'],
    leader: ['status', 'view', 'elect'],
    acquire: ['lock'],
  }),
);

/** Maps words that users mistake for a topic to the real topic. */
const topicSynonyms: ReadonlyMap<string, string> = new Map(
  Object.entries({ file: 'dfs', files: 'dfs', fs: 'dfs', s3: 'dfs', group: 'gms', cron: 'job' }),
);

/**
 * Fixed suggestions for the first one or two words of a command line. They take precedence over all other guesses. For
 * example, several topics have a verb `status`, but a user who types `grp status` most likely wants `grp top`.
 */
const shortForms: ReadonlyMap<string, string> = new Map(
  Object.entries({
    status: 'top',
    health: 'top',
    ps: 'top',
    leader: 'top',
    'node list': 'top',
    'node ls': 'top',
    'cluster top': 'top',
    ui: 'console',
    web: 'console',
    dashboard: 'console',
    members: 'swim members',
    nodes: 'swim members',
    start: 'node start',
    run: 'node start',
    serve: 'node start',
    server: 'node start',
    agent: 'node start',
    init: 'node start',
    join: 'node start --join HOST',
    'node join': 'node start --join HOST',
    'node add': 'node start --join HOST',
    version: '--version',
  }),
);

/** A user who types one of these verbs after a role, as in `grp kv start`, wants to start a node with that role. */
const startVerbs: readonly string[] = ['start', 'serve', 'server', 'run', 'up', 'init'];
const roleTopics: readonly string[] = ['swim', 'gms', 'tracker', 'raft', 'chat', 'dfs', 'kv'];

const destructiveVerb =
  /^(?:kill|stop|pause|partition|leave|kick|ban|drop|rm|remove|delete|close|revoke|uninvite|forget|retire|set-aside|demote|recover|fork|refill|restore|compact|reset|retention)(?:-|$)/;

/**
 * Whether a command, such as `gms:kill`, removes data, a member or a permission. Such commands are not suggested,
 * because users may run a suggestion without reading it.
 */
function isDestructive(id: string): boolean {
  return destructiveVerb.test(id.split(':').at(-1) ?? '');
}

/**
 * Returns the CLI_UNKNOWN_COMMAND error for a command line, with the best hint that can be found.
 * @param id the typed words, including arguments, joined by colons: `cluster:kil:n3`
 * @param known the ids of the commands that the help lists
 */
export function unknownCommand(id: string, known: readonly string[]): GrpError {
  const grp = invocation();
  const words = id.split(':');
  const [noun = '', verb = ''] = words.map((word) => word.toLowerCase());
  const topics = [...new Set(known.filter((one) => one.includes(':')).map(topicOf))];
  const error = (...lines: readonly (string | undefined)[]): GrpError => {
    const hint = lines.filter((line) => line !== undefined).join('\n  ') || undefined;
    return cliError('CLI_UNKNOWN_COMMAND', { context: { command: words.join(' ') }, hint });
  };
  // A user who types "cluster stop n2" means one node, so don't suggest "cluster down", which stops all of them.
  const namesNode = words.some((word) => /^n?\d+$/i.test(word));
  const isHarmless = (one: string): boolean => !isDestructive(one) && !(namesNode && one === 'cluster:down');
  const suggestion = (ids: readonly string[]): string | undefined => {
    const lines = ids.filter(isHarmless).map((one) => `${grp} ${one.replace(':', ' ')}`);
    return lines.length === 0 ? undefined : `Did you mean: ${lines.join(', or ')}?`;
  };

  if (noun === 'bench') return error('To run the benchmarks, use "npm run bench" in a clone of the repository.');

  // The user may have left out the topic, as in "grp lock report" for "grp kv lock report".
  const owners = topics.includes(noun) ? [] : known.filter((one) => one.endsWith(`:${noun}`));
  const short = shortForms.get(`${noun} ${verb}`) ?? shortForms.get(noun);
  if (short !== undefined) return error(suggestion([short]));
  if (owners.length > 0) {
    return error(suggestion(owners) ?? `These topics have such a command: ${owners.map(topicOf).join(', ')}.`);
  }

  // Guess the topic. "swm" is as close to "sim" as to "swim", so list the topics that have the typed verb first, where
  // they win such a tie.
  const fitting = topics.filter((topic) => known.includes(`${topic}:${verb}`));
  const first = topicSynonyms.get(noun) ?? nearestName(noun, [...fitting, ...known.map(topicOf)]);
  if (first === undefined) return error();
  // The guess may be a command without a topic, such as "doctor".
  if (!topics.includes(first)) return error(suggestion([first]));

  const verbs = known.filter((one) => one.startsWith(`${first}:`)).map((one) => one.slice(first.length + 1));
  const list = `The commands of "${grp} ${first}" are: ${verbs.toSorted().join(', ')}.`;
  if (roleTopics.includes(first) && startVerbs.includes(verb)) {
    return error(`A node runs this role: ${startCommandOf(first)}${noun === 's3' ? ' --s3 127.0.0.1:9000' : ''}`, list);
  }
  if (first === 'cluster' && verb === 'start' && namesNode) return error(suggestion(['cluster:restart']), list);
  const meant = meantVerb(verb, verbs);
  return error(meant && suggestion([`${first}:${meant}`]), list);
}

function meantVerb(verb: string, verbs: readonly string[]): string | undefined {
  if (verbs.includes(verb)) return verb;
  if (verb === '') return undefined;
  return synonyms.get(verb)?.find((one) => verbs.includes(one)) ?? nearestName(verb, verbs);
}

function topicOf(id: string): string {
  return id.split(':')[0] ?? id;
}
