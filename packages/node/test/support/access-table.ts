// Who may use each port and route of a node. A new port, route or method needs its row here.

/** `open`: it needs no token. The others are the least right of a token. */
export type Needed = 'open' | 'metrics' | 'read' | 'write' | 'all';

function rows<Need extends string>(table: Readonly<Record<Need, string>>): Readonly<Record<string, Need>> {
  const lists = Object.entries<string>(table) as [Need, string][];
  return Object.fromEntries(lists.flatMap(([need, list]) => list.split(/\s*,\s*/).map((row) => [row.trim(), need])));
}

/** What a client needs before it can send anything. `nodes`: the port is not for clients. */
export const ports = rows({
  nodes: 'swim, gms, raft, dfs',
  certificate: 'http, kv, chat, listened',
  tls: 's3, web, tracker',
  nothing: 'own',
});

export const apiRoutes = rows<Needed>({
  open: 'GET /livez, GET /readyz, GET /, GET /assets/*',
  metrics: `GET /metrics, GET /v1, GET /v1/node/status, GET /v1/node/api, GET /v1/node/ca,
    GET /v1/node/check-stop, GET /v1/node/faults,
    GET /v1/swim/members, GET /v1/swim/health, GET /v1/swim/bandwidth, GET /v1/swim/rtt, GET /v1/swim/tags,
    GET /v1/gms/view, GET /v1/gms/workers, GET /v1/raft/status, GET /v1/kv/status, GET /v1/tracker/metrics`,
  read: `GET /v1/events, GET /v1/gms/tail, GET /v1/tracker/groups, GET /v1/tracker/members, GET /v1/chat/retention,
    GET /v1/cluster/overview, GET /v1/cluster/nodes, GET /v1/cluster/events, GET /v1/cluster/history,
    GET /v1/cluster/recordings, GET /v1/cluster/self, GET /v1/cluster/self/events, GET /v1/cluster/self/history,
    GET /v1/cluster/self/recording, GET /v1/dfs/ls, GET /v1/dfs/versions, GET /v1/dfs/stat, GET /v1/dfs/store,
    GET /v1/dfs/manifest, GET /v1/dfs/manifests,
    GET /v1/dfs/repair, GET /v1/dfs/buckets, GET /v1/dfs/files, GET /v1/dfs/files/*, GET /v1/jobs, GET /v1/jobs/:name,
    POST /v1/kv/range, POST /v1/kv/watch, POST /v1/kv/leases, POST /v1/kv/lease-time-to-live`,
  write: `PUT /v1/dfs/files/*, DELETE /v1/dfs/files/*, POST /v1/dfs/restore-version,
    POST /v1/kv/put, POST /v1/kv/delete, POST /v1/kv/txn, POST /v1/kv/batch, POST /v1/kv/compact,
    POST /v1/kv/lease-grant, POST /v1/kv/lease-revoke, POST /v1/kv/lease-keep-alive,
    POST /v1/jobs/:name/run, POST /v1/jobs/:name/pause, POST /v1/jobs/:name/resume`,
  all: `POST /v1/node/stop, POST /v1/node/retire, POST /v1/node/forget, POST /v1/node/faults,
    GET /v1/swim/keys, POST /v1/swim/keys, POST /v1/swim/leave, POST /v1/swim/reset, POST /v1/swim/join,
    POST /v1/swim/tags, POST /v1/swim/event, POST /v1/swim/query, POST /v1/gms/mcast, POST /v1/gms/kill,
    POST /v1/raft/backup-done,
    GET /v1/raft/backup, POST /v1/raft/add, POST /v1/raft/promote, POST /v1/raft/demote, POST /v1/raft/remove,
    POST /v1/raft/transfer, POST /v1/raft/verify, POST /v1/raft/snapshot, POST /v1/raft/map,
    GET /v1/tracker/policy, POST /v1/tracker/policy, POST /v1/tracker/kick, POST /v1/tracker/ban,
    POST /v1/tracker/unban, POST /v1/tracker/invite, POST /v1/tracker/uninvite, POST /v1/tracker/role,
    POST /v1/tracker/drop, POST /v1/tracker/motd,
    GET /v1/chat/history, GET /v1/chat/rooms, GET /v1/chat/unread, GET /v1/chat/users, POST /v1/chat/password,
    POST /v1/chat/create-account, POST /v1/chat/close-account, POST /v1/chat/close-room, POST /v1/chat/retention,
    GET /v1/dfs/keys, GET /v1/dfs/inventory, POST /v1/dfs/key, POST /v1/dfs/revoke, POST /v1/dfs/bucket,
    GET /v1/dfs/backup, POST /v1/dfs/restore-lookup, POST /v1/dfs/restore-position, PUT /v1/dfs/restore-batch,
    POST /v1/dfs/restore-verify, PUT /v1/dfs/restore-replicas,
    POST /v1/dfs/repair, POST /v1/dfs/setrep, GET /v1/listened/plain`,
});

/** The methods of etcd's API. A service without a dot belongs to `etcdserverpb`. */
export const etcdMethods = rows<Needed>({
  open: 'Auth/Authenticate, Auth/AuthStatus, Cluster/MemberList',
  metrics: 'Maintenance/Status, Maintenance/Alarm',
  read: `KV/Range, Watch/Watch, Lease/LeaseTimeToLive, Lease/LeaseLeases, Maintenance/HashKV,
    v3electionpb.Election/Leader, v3electionpb.Election/Observe`,
  write: `KV/Put, KV/DeleteRange, KV/Txn, KV/Compact, Lease/LeaseGrant, Lease/LeaseRevoke, Lease/LeaseKeepAlive,
    v3lockpb.Lock/Lock, v3lockpb.Lock/Unlock,
    v3electionpb.Election/Campaign, v3electionpb.Election/Proclaim, v3electionpb.Election/Resign`,
  all: 'Maintenance/Defragment, Maintenance/MoveLeader, Maintenance/Snapshot',
});

/** The same API as JSON, below `/v3/`. */
export const etcdRoutes = rows<Exclude<Needed, 'all'>>({
  open: 'auth/authenticate, cluster/member/list',
  metrics: 'maintenance/status',
  read: 'kv/range, watch, lease/timetolive, lease/leases',
  write: 'kv/put, kv/deleterange, kv/txn, kv/compaction, lease/grant, lease/revoke, lease/keepalive',
});

/** `Logout` succeeds for a session that does not exist, so that it can be repeated. */
export const chatMethods = rows({
  open: 'Register, Login, ListServers, FindInvitation, Logout',
  session: `ChangePassword, DeleteAccount, ListUsers, ListRooms, Unread, JoinRoom, LeaveRoom, Send,
    DeleteMessage, MarkRead, History, WhoAmI, CreateRoom, DeleteRoom, DescribeRoom, SetMember, Invite, Uninvite, Search,
    Converse`,
});

/** `absent`: the page has the route of the file store, but offers it to nobody. */
export const pageRoutes = rows({
  open: `GET /livez, GET /, GET /assets/*, GET /api/session, POST /api/session, DELETE /api/session, POST /api/account,
    POST /api/invitations/find, POST /api/logout`,
  session: `POST /api/password, GET /api/stream, GET /api/rooms, GET /api/rooms/people, POST /api/rooms/join,
    POST /api/rooms/leave, POST /api/rooms/create, POST /api/rooms/delete, POST /api/rooms/read, POST /api/rooms/add,
    POST /api/rooms/remove, POST /api/invitations, POST /api/invitations/end, GET /api/messages, POST /api/messages,
    POST /api/messages/delete, GET /api/search, GET /api/users, GET /v1/dfs/files, GET /v1/dfs/versions,
    GET /v1/dfs/files/*, PUT /v1/dfs/files/*, DELETE /v1/dfs/files/*, POST /v1/dfs/restore-version,
    POST /api/account/delete, POST /api/files/erase, POST /api/files/undelete`,
  absent: `GET /v1/dfs/ls, GET /v1/dfs/stat, GET /v1/dfs/store, GET /v1/dfs/repair, POST /v1/dfs/repair, GET /v1/dfs/inventory,
    POST /v1/dfs/setrep`,
});
