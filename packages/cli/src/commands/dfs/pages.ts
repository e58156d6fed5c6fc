// Joins the pages in which a node returns long lists of files or versions.
import { dfsApi } from '@grp/dfs-server/api';

/**
 * For each paged route: the response field that has the list, and the parameter that takes the previous page's `next`.
 */
const pagings = new Map<object, readonly [list: string, cursor: string]>([
  [dfsApi.ls, ['files', 'after']],
  [dfsApi.versions, ['versions', 'before']],
]);

/**
 * Sends a request through `ask`. If the route is paged and the input has no `limit`, also fetches all further pages,
 * and returns them as one response.
 */
export async function allPages<Input extends object, Result extends object>(
  route: object,
  input: Input,
  ask: (input: Input) => Promise<Result>,
): Promise<Result> {
  let page = await ask(input);
  const paging = pagings.get(route);
  if (paging === undefined || Reflect.get(input, 'limit') !== undefined) return page;

  const [list, cursor] = paging;
  const lists: unknown[] = [Reflect.get(page, list)];
  while (Reflect.get(page, 'next') !== undefined) {
    page = await ask({ ...input, [cursor]: Reflect.get(page, 'next') });
    lists.push(Reflect.get(page, list));
  }
  return { ...page, [list]: lists.flat() };
}
