// Lets the declarations name the type of a verdict.
// oxlint-disable-next-line import/no-empty-named-blocks, unicorn/require-module-specifiers -- see above
import type {} from '@grp/core/judgement';
import { asDocument, get } from '@grp/host/api';
import { hostApi } from '@grp/http-server/api';
import type { NodeStatus } from '../status.ts';

/** `/v1/node/…`, and `/v1/swim/leave`, which stops the node. The status has the fields that grp's roles add. */
export const nodeApi = {
  ...hostApi,
  status: get(hostApi.status.path, {
    summary: hostApi.status.summary,
    answer: (node: { status(): NodeStatus }) => asDocument('node.status', node.status()),
  }),
};
