/** One error: HTTP status, gRPC status, text with {parameters}, and a hint on what to do about it. */
export interface ErrorEntry {
  status: number;
  grpc: number;
  text: string;
  hint?: string;
}

const INVALID = 3;
const NOT_FOUND = 5;
const EXISTS = 6;
const DENIED = 7;
const EXHAUSTED = 8;
const PRECONDITION = 9;
const ABORTED = 10;
const UNIMPLEMENTED = 12;
const INTERNAL = 13;
const UNAVAILABLE = 14;
const UNAUTHENTICATED = 16;

/**
 * All errors that Creel returns. Codes never change. Texts that Docker's clients or scripts match are Docker's own.
 * Where the text is only `{message}`, the code that raises the error writes it, often creel-engine.
 */
export const ERRORS = {
  // invalid requests
  invalid_parameter: { status: 400, grpc: INVALID, text: "{message}" },
  invalid_stack_file: { status: 400, grpc: INVALID, text: "{problems}" },
  invalid_json: { status: 400, grpc: INVALID, text: "invalid JSON: {message}" },
  invalid_name: {
    status: 400,
    grpc: INVALID,
    text: "invalid name {name}: only [a-zA-Z0-9][a-zA-Z0-9_.-] are allowed",
  },
  invalid_reference: { status: 400, grpc: INVALID, text: "invalid reference format: {ref}" },
  invalid_archive: { status: 400, grpc: INVALID, text: "{message}" },
  dockerfile_invalid: { status: 400, grpc: INVALID, text: "{message}" },
  build_failed: { status: 500, grpc: INTERNAL, text: "{message}" },
  invalid_filter: { status: 400, grpc: INVALID, text: "invalid filter '{filter}'" },
  version_too_old: {
    status: 400,
    grpc: INVALID,
    text: "client version {version} is too old. Minimum supported API version is {min}, please upgrade your client to a newer version",
  },
  version_too_new: {
    status: 400,
    grpc: INVALID,
    text: "client version {version} is too new. Maximum supported API version is {max}",
  },
  body_too_large: { status: 413, grpc: EXHAUSTED, text: "the request body is larger than {max} bytes" },
  too_many_values: { status: 413, grpc: EXHAUSTED, text: "the request has more than {max} JSON values" },
  bodies_too_large: {
    status: 503,
    grpc: EXHAUSTED,
    text: "too many large requests are in progress; try again in a moment",
  },
  too_complex: {
    status: 400,
    grpc: INVALID,
    text: "{what} is too complex: it takes too much time or memory, or is nested too deeply",
  },
  headers_too_large: {
    status: 431,
    grpc: EXHAUSTED,
    text: "the request line and headers are larger than 1 MiB: send long values in the request body",
  },
  request_too_slow: {
    status: 408,
    grpc: UNAVAILABLE,
    text: "the request did not arrive in time: the limit is 15 s for its headers and 30 s for its body",
  },
  page_not_found: { status: 404, grpc: NOT_FOUND, text: "page not found" },
  route_not_implemented: {
    status: 501,
    grpc: UNIMPLEMENTED,
    text: "{method} {route} is not implemented by this version of Creel",
  },

  // engine
  no_such_container: { status: 404, grpc: NOT_FOUND, text: "No such container: {id}" },
  no_such_image: { status: 404, grpc: NOT_FOUND, text: "No such image: {ref}" },
  no_such_blob: { status: 404, grpc: NOT_FOUND, text: "blob {digest} not found on this node" },
  content_busy: {
    status: 503,
    grpc: EXHAUSTED,
    text: "this node has reached its limit of image content sent to other nodes at once",
    hint: "fetch it from another node, or try again in a moment",
  },
  no_such_exec: { status: 404, grpc: NOT_FOUND, text: "No such exec instance: {id}" },
  no_such_path: { status: 404, grpc: NOT_FOUND, text: "Could not find the file {path} in container {id}" },
  no_such_network: { status: 404, grpc: NOT_FOUND, text: "network {id} not found" },
  no_such_plugin: { status: 404, grpc: NOT_FOUND, text: 'plugin "{name}" not found' },
  no_such_secret: { status: 404, grpc: NOT_FOUND, text: "secret {id} not found" },
  no_such_receiver: { status: 404, grpc: NOT_FOUND, text: "receiver {name} not found" },
  no_such_config: { status: 404, grpc: NOT_FOUND, text: "config {id} not found" },
  no_such_volume: { status: 404, grpc: NOT_FOUND, text: "get {name}: no such volume" },
  ambiguous_id: { status: 400, grpc: INVALID, text: "multiple IDs found with provided prefix: {id}" },
  name_in_use: { status: 409, grpc: EXISTS, text: "{message}" },
  conflict: { status: 409, grpc: PRECONDITION, text: "{message}" },
  not_modified: { status: 304, grpc: ABORTED, text: "{message}" },
  image_in_use: { status: 409, grpc: PRECONDITION, text: "{message}" },
  network_in_use: { status: 403, grpc: PRECONDITION, text: "{message}" },
  predefined_network: { status: 403, grpc: DENIED, text: "{message}" },
  volume_in_use: { status: 409, grpc: PRECONDITION, text: "{message}" },
  port_taken: { status: 500, grpc: EXISTS, text: "{message}" },
  address_pool_exhausted: { status: 400, grpc: EXHAUSTED, text: "{message}" },
  command_not_found: { status: 400, grpc: INVALID, text: "{message}" },
  plugin_failed: { status: 500, grpc: INTERNAL, text: "{message}" },
  container_failed: { status: 500, grpc: INTERNAL, text: "{message}" },
  unsupported: { status: 501, grpc: UNIMPLEMENTED, text: "{message}" },
  disk_full: {
    status: 500,
    grpc: EXHAUSTED,
    text: "no space left on device: {path}",
    hint: "free some space on that file system, then try again",
  },
  // image registries; the HTTP statuses are dockerd's
  registry_not_found: { status: 404, grpc: NOT_FOUND, text: "{message}" },
  registry_unauthorized: { status: 401, grpc: UNAUTHENTICATED, text: "{message}" },
  registry_login_required: { status: 500, grpc: UNAUTHENTICATED, text: "{message}" },
  registry_forbidden: { status: 403, grpc: DENIED, text: "{message}" },
  registry_rate_limited: { status: 500, grpc: EXHAUSTED, text: "{message}" },
  registry_unavailable: { status: 500, grpc: UNAVAILABLE, text: "{message}" },
  registry_bad_content: { status: 500, grpc: INTERNAL, text: "{message}" },
  unsupported_image: { status: 400, grpc: INVALID, text: "{message}" },
  engine_unavailable: {
    status: 503,
    grpc: UNAVAILABLE,
    text: "creel-engine does not answer on {socket}",
    hint: "creeld restarts it automatically; if this error stays, see engine.log in the data root",
  },
  engine_unresponsive: {
    status: 503,
    grpc: UNAVAILABLE,
    text: "creel-engine (process {pid}) has not answered for {seconds} s",
    hint: "it hangs or is overloaded: see engine.log in the data root. If you kill it, creeld restarts it, and containers go on running",
  },

  // cluster
  not_a_manager: {
    status: 503,
    grpc: PRECONDITION,
    text: 'This node is not a swarm manager. Use "docker swarm init" or "docker swarm join" to connect this node to swarm and try again.',
  },
  worker_not_manager: {
    status: 503,
    grpc: PRECONDITION,
    text: "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Please run this command on a manager node or promote the current node to a manager.",
  },
  already_in_swarm: {
    status: 503,
    grpc: PRECONDITION,
    text: 'This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.',
  },
  not_in_swarm: { status: 503, grpc: PRECONDITION, text: "This node is not part of a swarm" },
  swarm_locked: {
    status: 503,
    grpc: PRECONDITION,
    text: 'Swarm is encrypted and needs to be unlocked before it can be used. Please use "docker swarm unlock" to unlock it.',
  },
  locked_leave: {
    status: 503,
    grpc: PRECONDITION,
    text: "Swarm is encrypted and locked. Please unlock it first or use `--force` to ignore this message.",
  },
  swarm_not_locked: { status: 409, grpc: PRECONDITION, text: "swarm is not locked" },
  wrong_unlock_key: {
    status: 401,
    grpc: UNAUTHENTICATED,
    text: "swarm could not be unlocked: invalid key provided",
    hint: "a manager that was not running when the key was rotated still needs the old key",
  },
  last_manager: {
    status: 503,
    grpc: PRECONDITION,
    text: "You are attempting to leave the swarm on a node that is participating as a manager. {detail}",
  },
  no_leader: {
    status: 503,
    grpc: UNAVAILABLE,
    text: "The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online.",
  },
  not_leader: {
    status: 503,
    grpc: UNAVAILABLE,
    text: "this manager is not the leader; the leader is {leader}",
  },
  proposal_dropped: {
    status: 503,
    grpc: UNAVAILABLE,
    text: "the leader changed before the change was confirmed: it may or may not have been applied",
    hint: "check whether it was applied; if not, try again",
  },
  not_plannable: {
    status: 400,
    grpc: INVALID,
    text: "{what} cannot be planned: only changes to services, nodes and networks of the cluster can",
  },
  queue_full: { status: 503, grpc: EXHAUSTED, text: "too many requests are waiting; try again in a moment" },
  too_large: {
    status: 413,
    grpc: INVALID,
    text: "the change is too large: it has {size} bytes, and the limit is {max}",
  },
  stopped: { status: 503, grpc: UNAVAILABLE, text: "{what} is stopping" },
  timeout: {
    status: 504,
    grpc: UNAVAILABLE,
    text: "{what} did not answer within {ms} ms",
    hint: "check that it is running and reachable, then try again",
  },
  storage_damaged: {
    status: 500,
    grpc: INTERNAL,
    text: "{path} is damaged: {message}",
    hint: "if other managers are running, remove this node from the cluster and join it again: they send it the cluster's data. Otherwise restore a backup",
  },
  data_format_newer: {
    status: 500,
    grpc: PRECONDITION,
    text: "{path} was written by a newer version of Creel (format {found}; this version supports up to {known})",
    hint: "start the newer version, or restore an older backup",
  },
  invalid_token: {
    status: 400,
    grpc: INVALID,
    text: "invalid join token",
    hint: "copy the whole token that a manager prints: docker swarm join-token worker|manager",
  },
  wrong_token: {
    status: 400,
    grpc: UNAUTHENTICATED,
    text: "the join token was refused: it belongs to another cluster, or it has been rotated",
    hint: "get the current token on a manager: docker swarm join-token worker|manager",
  },
  expired_token: {
    status: 400,
    grpc: UNAUTHENTICATED,
    text: "the join token expired at {at}",
    hint: "create a new one on a manager: docker swarm join-token --rotate worker|manager",
  },
  wrong_ca: {
    status: 400,
    grpc: UNAUTHENTICATED,
    text: "remote CA does not match fingerprint. Expected: {expected}, got {found}",
    hint: "the address belongs to another cluster, or the connection is being intercepted",
  },
  remote_unreachable: {
    status: 503,
    grpc: UNAVAILABLE,
    text: "cannot reach {addr}: {message}",
    hint: "check the address, and that port 2377/tcp is open between the nodes",
  },
  clocks_differ: {
    status: 503,
    grpc: UNAVAILABLE,
    text: "cannot reach {addr}: {message}",
    hint: "compare the clocks of the two machines, and run chrony or systemd-timesyncd on both; if they are right, docker info on that machine says why its certificate is not renewed",
  },
  certificate_expired: {
    status: 503,
    grpc: UNAUTHENTICATED,
    text: "this node's certificate expired at {at}, and is not renewed automatically because {reason}",
    hint: "run on this node the docker swarm join command that docker swarm join-token worker|manager prints on a manager; the node keeps its id and labels",
  },
  membership_failed: {
    status: 503,
    grpc: UNAVAILABLE,
    text: "this node's cluster membership could not start: {message}",
  },
  clock_skew: {
    status: 400,
    grpc: INVALID,
    text: "the clock of this machine is {hours} hours {direction} that of the manager {addr}: set both clocks, then join again",
    hint: "run chrony or systemd-timesyncd on every node",
  },
  unauthenticated: {
    status: 401,
    grpc: UNAUTHENTICATED,
    text: "no valid certificate of this cluster was presented",
    hint: "check that both nodes belong to the same cluster, and that their clocks are right",
  },
  permission_denied: { status: 403, grpc: DENIED, text: "permission denied: a {role} may not call {method}" },
  not_allowed: {
    status: 403,
    grpc: DENIED,
    text: "permission denied: the {role} {user} may not {what}",
  },
  authorization_denied: {
    status: 403,
    grpc: DENIED,
    text: "authorization denied by plugin {plugin}: {message}",
  },
  not_a_user: {
    status: 401,
    grpc: UNAUTHENTICATED,
    text: "the manager {node} refuses the connection: {reason}",
    hint: "ask an admin for a new context file, from creel user add",
  },
  no_such_user: { status: 404, grpc: NOT_FOUND, text: "no such user: {name}", hint: "see creel user ls" },
  user_name_taken: {
    status: 409,
    grpc: EXISTS,
    text: "there is already a user {name}",
    hint: "--replace gives them a new certificate, and ends the old one",
  },
  wrong_peer: {
    status: 503,
    grpc: UNAUTHENTICATED,
    text: "connected to the wrong node: expected {expected}, found {found}",
    hint: "the address may have been given to another node",
  },
  node_removed: {
    status: 403,
    grpc: DENIED,
    text: "node {id} was removed from the cluster",
    hint: "to add it again, run docker swarm leave --force on it, then docker swarm join with a token",
  },
  demote_last_manager: {
    status: 400,
    grpc: PRECONDITION,
    text: "attempting to demote the last manager of the swarm",
    hint: "promote another node first",
  },
  quorum_would_be_lost: {
    status: 400,
    grpc: PRECONDITION,
    text: "can't remove member from the raft: this would result in a loss of quorum",
    hint: "first restart the managers that are unreachable, or demote those instead",
  },
  node_copied: {
    status: 409,
    grpc: ABORTED,
    text: "node {id} is already connected from {addr}",
    hint: "if this machine's data directory is a copy, run docker swarm leave --force here, then docker swarm join",
  },
  mount_in_the_way: {
    status: 409,
    grpc: PRECONDITION,
    text: "{path} is not removed, because something is mounted on {mount}",
    hint: "unmount it, then try again",
  },
  address_lost: {
    status: 500,
    grpc: PRECONDITION,
    text: "this node listens on {addr}, which its machine does not have",
    hint: "give the machine this address again, or the node another: creel node set-address",
  },
  manager_moved: {
    status: 500,
    grpc: PRECONDITION,
    text: "this manager's address {addr} does not belong to this machine",
    hint: "give the machine this address again, or the node another: creel node set-address; if its data directory is a copy of another manager's, run docker swarm leave --force, then docker swarm join",
  },
  session_replaced: {
    status: 409,
    grpc: ABORTED,
    text: "this session was closed because node {id} opened a newer one",
    hint: "if this repeats, two machines may be running with copies of the same data directory",
  },
  heartbeat_failure: {
    status: 503,
    grpc: UNAVAILABLE,
    text: "heartbeat failure: node {id} sent no heartbeat in time",
    hint: "check that the node is running and can reach the managers",
  },
  listen_failed: {
    status: 500,
    grpc: UNAVAILABLE,
    text: "cannot listen on {addr}: {message}",
    hint: "another process may be using the address, or it does not belong to this machine",
  },
  protocol_mismatch: {
    status: 400,
    grpc: PRECONDITION,
    text: "the node uses protocol version {found}, but this manager supports only version {known}",
    hint: "upgrade both to the same release",
  },
  peer_outdated: {
    status: 501,
    grpc: UNIMPLEMENTED,
    text: "{addr} runs an older version that does not support this call: {message}",
    hint: "upgrade both to the same release; creel-engine can be restarted at any time, containers go on running",
  },
  no_such_deployment: {
    status: 404,
    grpc: NOT_FOUND,
    text: "stack {stack} has no {which}",
    hint: "see creel stack history {stack}",
  },
  no_such_route: {
    status: 404,
    grpc: NOT_FOUND,
    text: "no route has the host {host}{more}",
    hint: "a service gets one with the label creel.http.hosts",
  },
  no_such_service: { status: 404, grpc: NOT_FOUND, text: "service {id} not found" },
  no_such_task: { status: 404, grpc: NOT_FOUND, text: "task {id} not found" },
  no_such_endpoint: {
    status: 404,
    grpc: NOT_FOUND,
    text: "no service or task on the cluster's networks has the name or address {name}",
  },
  no_such_node: { status: 404, grpc: NOT_FOUND, text: "node {id} not found" },
  service_name_taken: {
    status: 409,
    grpc: EXISTS,
    text: "name conflicts with an existing object: service {name} already exists",
  },
  network_name_taken: { status: 409, grpc: EXISTS, text: "network with name {name} already exists" },
  secret_name_taken: {
    status: 409,
    grpc: EXISTS,
    text: "secret {name} already exists",
  },
  config_name_taken: {
    status: 409,
    grpc: EXISTS,
    text: "config {name} already exists",
  },
  secret_in_use: {
    status: 400,
    grpc: INVALID,
    text: "secret '{name}' is in use by the following {services}",
  },
  config_in_use: {
    status: 400,
    grpc: INVALID,
    text: "config '{name}' is in use by the following {services}",
  },
  secret_not_found: {
    status: 400,
    grpc: INVALID,
    text: "secret not found: {name}",
  },
  config_not_found: {
    status: 400,
    grpc: INVALID,
    text: "config not found: {name}",
  },
  rebalance_under_way: {
    status: 409,
    grpc: PRECONDITION,
    text: "the cluster is already being rebalanced: {moves} tasks have yet to move",
    hint: "wait until they have moved, then try again",
  },
  operation_failed: { status: 409, grpc: PRECONDITION, text: "{message}" },
  backup_damaged: { status: 409, grpc: PRECONDITION, text: "{message}" },
  repository_missing: { status: 409, grpc: PRECONDITION, text: "{message}" },
  repository_password_wrong: { status: 409, grpc: PRECONDITION, text: "{message}" },
  no_such_operation: { status: 404, grpc: NOT_FOUND, text: "no such operation: {id}" },
  no_such_backup: {
    status: 404,
    grpc: NOT_FOUND,
    text: "{message}",
    hint: "creel backup ls lists the backups",
  },
  backups_not_set_up: {
    status: 409,
    grpc: PRECONDITION,
    text: "the cluster has no repository for backups: run creel backup init",
  },
  volume_data_missing: {
    status: 409,
    grpc: PRECONDITION,
    text: "the data of volume {name} is missing on this node: the volume was removed, or created again",
  },
  managers_outdated: {
    status: 409,
    grpc: PRECONDITION,
    text: "{what} needs a newer release of Creel on these managers: {nodes}",
  },
  nodes_outdated: {
    status: 409,
    grpc: PRECONDITION,
    text: "{what} needs a newer release of Creel on these nodes: {nodes}",
  },
  entry_too_new: {
    status: 503,
    grpc: PRECONDITION,
    text: "entry {index} of the Raft log was written by a newer release of Creel and cannot be applied: upgrade this manager",
  },
  rotation_under_way: {
    status: 409,
    grpc: PRECONDITION,
    text: "{kind} {name} is already being rotated",
    hint: "wait until the services that use it are updated, or roll one of them back",
  },
  published_port_taken: {
    status: 400,
    grpc: INVALID,
    text: "port '{port}' is already in use by service '{service}' as an ingress port",
  },
  host_access_denied: {
    status: 403,
    grpc: INVALID,
    text: "this cluster does not allow services access to its nodes ({options})",
    hint: "allow it with creel swarm update --host-access=true; services can then get root on all nodes",
  },
  port_of_routes: {
    status: 400,
    grpc: INVALID,
    text: "port {port} is in use by the cluster's routes, such as {route}",
    hint: "give the service a route with the label creel.http.hosts, or publish another port",
  },
  route_taken: {
    status: 409,
    grpc: EXISTS,
    text: "the route {route} belongs to service {service}",
    hint: "remove it from that service first, or choose another host or path",
  },
  port_of_program: {
    status: 400,
    grpc: INVALID,
    text: "port {port} is in use by {program} on {nodes}",
    hint: "publish another port, or stop that program",
  },
  out_of_sequence: {
    status: 500,
    grpc: INVALID,
    // Clients of Docker compare this whole text, to know that they should try again.
    text: "rpc error: code = Unknown desc = update out of sequence",
  },
  node_not_down: {
    status: 400,
    grpc: PRECONDITION,
    text: "node {id} is not down and can't be removed",
  },
  node_is_manager: {
    status: 400,
    grpc: PRECONDITION,
    text: "node {id} is a cluster manager and is a member of the raft cluster. It must be demoted to worker before removal",
  },
  swarm_network_in_use: {
    status: 403,
    grpc: PRECONDITION,
    text: "network {id} is in use by {user}",
  },
  network_attached: {
    status: 403,
    grpc: PRECONDITION,
    text: "network {id} is in use by container {container} on node {node}",
    hint: "remove the container, or disconnect it with docker network disconnect",
  },
  network_not_attachable: {
    status: 403,
    grpc: DENIED,
    text: "Could not attach to network {name}: network {name} not manually attachable",
    hint: "only services can use this network; to connect single containers, create one with docker network create --driver overlay --attachable",
  },
  network_failed: {
    status: 500,
    grpc: PRECONDITION,
    text: "network {name} cannot be set up on this node: {message}",
  },
  too_many_attachments: {
    status: 429,
    grpc: EXHAUSTED,
    text: "this node has reached its limit of {max} addresses on cluster networks",
    hint: "remove containers that are connected to cluster networks, or run new ones on another node",
  },

  internal: { status: 500, grpc: INTERNAL, text: "{message}" },
} as const satisfies Record<string, ErrorEntry>;

/** The code of an error. */
export type ErrorCode = keyof typeof ERRORS;
