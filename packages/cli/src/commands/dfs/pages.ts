// Lists that a node sends in pages.
import { dfsApi } from '@grp/dfs-server/api';

/** For each route, the field with its list, and the parameter that takes the `next` of the page before. */
const pagings = new Map<object, readonly [list: string, place: string]>([
  [dfsApi.ls, ['files', 'after']],
  [dfsApi.versions, ['versions', 'before']],
]);

/** Sends a request. If it asks for a list without a `limit`, the response has the items of all pages. */
export async function allPages<Input extends object, Result extends object>(
  route: object,
  input: Input,
  ask: (input: Input) => Promise<Result>,
): Promise<Result> {
  let page = await ask(input);
  const paging = pagings.get(route);
  if (paging === undefined || Reflect.get(input, 'limit') !== undefined) return page;

  const [list, place] = paging;
  const lists: unknown[] = [Reflect.get(page, list)];
  while (Reflect.get(page, 'next') !== undefined) {
    page = await ask({ ...input, [place]: Reflect.get(page, 'next') });
    lists.push(Reflect.get(page, list));
  }
  return { ...page, [list]: lists.flat() };
}
