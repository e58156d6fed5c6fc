// This empty import lets the generated .d.ts file name the type of the verdict that `checkStop` returns.
// oxlint-disable-next-line import/no-empty-named-blocks, unicorn/require-module-specifiers -- see above
import type {} from '@grp/core/internal';
import { asDocument, get } from '@grp/host/api';
import { hostApi } from '@grp/http-server/api';
import type { NodeStatus } from '../status.ts';

/**
 * The routes below `/v1/node/`, and `/v1/swim/leave`. It is `hostApi` with the status typed as `NodeStatus`, which
 * includes the fields that the built-in roles add.
 */
export const nodeApi = {
  ...hostApi,
  status: get(hostApi.status.path, {
    summary: hostApi.status.summary,
    answer: (node: { status(): NodeStatus }) => asDocument('node.status', node.status()),
  }),
};
