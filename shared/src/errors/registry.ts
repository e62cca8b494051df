/** One error: HTTP status, gRPC status, text with {parameters}, and a hint on what to do about it. */
export interface ErrorEntry {
  status: number;
  grpc: number;
  text: string;
  hint?: string;
}

// the kinds of errors, each with its usual HTTP status
const INVALID = { status: 400, grpc: 3 } as const;
const NOT_FOUND = { status: 404, grpc: 5 } as const;
const EXISTS = { status: 409, grpc: 6 } as const;
const DENIED = { status: 403, grpc: 7 } as const;
const EXHAUSTED = { status: 503, grpc: 8 } as const;
const PRECONDITION = { status: 409, grpc: 9 } as const;
const ABORTED = { status: 409, grpc: 10 } as const;
const UNIMPLEMENTED = { status: 501, grpc: 12 } as const;
const INTERNAL = { status: 500, grpc: 13 } as const;
const UNAVAILABLE = { status: 503, grpc: 14 } as const;
const UNAUTHENTICATED = { status: 401, grpc: 16 } as const;

/**
 * All errors that Creel returns. Codes never change. Texts that Docker's clients or scripts match are Docker's own.
 * Where the text is only `{message}`, the code that raises the error writes it, often creel-engine.
 */
export const ERRORS = {
  // invalid requests
  invalid_parameter: { ...INVALID, text: "{message}" },
  invalid_stack_file: { ...INVALID, text: "{problems}" },
  invalid_json: { ...INVALID, text: "invalid JSON: {message}" },
  invalid_name: { ...INVALID, text: "invalid name {name}: only [a-zA-Z0-9][a-zA-Z0-9_.-] are allowed" },
  invalid_reference: { ...INVALID, text: "invalid reference format: {ref}" },
  invalid_archive: { ...INVALID, text: "{message}" },
  dockerfile_invalid: { ...INVALID, text: "{message}" },
  build_failed: { ...INTERNAL, text: "{message}" },
  invalid_filter: { ...INVALID, text: "invalid filter '{filter}'" },
  version_too_old: {
    ...INVALID,
    text: "client version {version} is too old. Minimum supported API version is {min}, please upgrade your client to a newer version",
  },
  version_too_new: {
    ...INVALID,
    text: "client version {version} is too new. Maximum supported API version is {max}",
  },
  body_too_large: { ...EXHAUSTED, status: 413, text: "the request body is larger than {max} bytes" },
  too_many_values: { ...EXHAUSTED, status: 413, text: "the request has more than {max} JSON values" },
  bodies_too_large: { ...EXHAUSTED, text: "too many large requests are in progress; try again in a moment" },
  too_complex: {
    ...INVALID,
    text: "{what} is too complex: it takes too much time or memory, or is nested too deeply",
  },
  headers_too_large: {
    ...EXHAUSTED,
    status: 431,
    text: "the request line and headers are larger than 1 MiB: send long values in the request body",
  },
  request_too_slow: {
    ...UNAVAILABLE,
    status: 408,
    text: "the request did not arrive in time: the limit is 15 s for its headers and 30 s for its body",
  },
  page_not_found: { ...NOT_FOUND, text: "page not found" },
  route_not_implemented: {
    ...UNIMPLEMENTED,
    text: "{method} {route} is not implemented by this version of Creel",
  },

  // engine
  no_such_container: { ...NOT_FOUND, text: "No such container: {id}" },
  no_such_image: { ...NOT_FOUND, text: "No such image: {ref}" },
  no_such_blob: { ...NOT_FOUND, text: "blob {digest} not found on this node" },
  too_many_transfers: {
    ...EXHAUSTED,
    text: "this node has reached its limit of {max} transfers at once",
    hint: "end a save, load, export or cp whose client has stopped, or try again later",
  },
  content_busy: {
    ...EXHAUSTED,
    text: "this node has reached its limit of image content sent to other nodes at once",
    hint: "fetch it from another node, or try again in a moment",
  },
  no_such_exec: { ...NOT_FOUND, text: "No such exec instance: {id}" },
  no_such_path: { ...NOT_FOUND, text: "Could not find the file {path} in container {id}" },
  no_such_network: { ...NOT_FOUND, text: "network {id} not found" },
  no_such_plugin: { ...NOT_FOUND, text: 'plugin "{name}" not found' },
  no_such_secret: { ...NOT_FOUND, text: "secret {id} not found" },
  no_such_receiver: { ...NOT_FOUND, text: "receiver {name} not found" },
  no_such_config: { ...NOT_FOUND, text: "config {id} not found" },
  no_such_volume: { ...NOT_FOUND, text: "get {name}: no such volume" },
  ambiguous_id: { ...INVALID, text: "multiple IDs found with provided prefix: {id}" },
  name_in_use: { ...EXISTS, text: "{message}" },
  conflict: { ...PRECONDITION, text: "{message}" },
  not_modified: { ...ABORTED, status: 304, text: "{message}" },
  image_in_use: { ...PRECONDITION, text: "{message}" },
  network_in_use: { ...PRECONDITION, status: 403, text: "{message}" },
  predefined_network: { ...DENIED, text: "{message}" },
  volume_in_use: { ...PRECONDITION, text: "{message}" },
  port_taken: { ...EXISTS, status: 500, text: "{message}" },
  address_pool_exhausted: { ...EXHAUSTED, status: 400, text: "{message}" },
  command_not_found: { ...INVALID, text: "{message}" },
  plugin_failed: { ...INTERNAL, text: "{message}" },
  container_failed: { ...INTERNAL, text: "{message}" },
  unsupported: { ...UNIMPLEMENTED, text: "{message}" },
  disk_full: {
    ...EXHAUSTED,
    status: 500,
    text: "no space left on device: {path}",
    hint: "free some space on that file system, then try again",
  },
  // image registries; the HTTP statuses are dockerd's
  registry_not_found: { ...NOT_FOUND, text: "{message}" },
  registry_unauthorized: { ...UNAUTHENTICATED, text: "{message}" },
  registry_login_required: { ...UNAUTHENTICATED, status: 500, text: "{message}" },
  registry_forbidden: { ...DENIED, text: "{message}" },
  registry_rate_limited: { ...EXHAUSTED, status: 500, text: "{message}" },
  registry_unavailable: { ...UNAVAILABLE, status: 500, text: "{message}" },
  registry_bad_content: { ...INTERNAL, text: "{message}" },
  unsupported_image: { ...INVALID, text: "{message}" },
  engine_unavailable: {
    ...UNAVAILABLE,
    text: "creel-engine is not responding on {socket}",
    hint: "creeld restarts it automatically; if this error persists, see engine.log in the data root",
  },
  reboot_required: {
    ...PRECONDITION,
    text: "a release before {oldest} runs the containers here: reboot this machine to finish the upgrade",
    hint: "they keep running until then. Instead of a reboot, you can stop creeld, run creeld --stop-containers, and start creeld",
  },
  engine_unresponsive: {
    ...UNAVAILABLE,
    text: "creel-engine (process {pid}) has not responded for {seconds} s",
    hint: "it is hung or overloaded: see engine.log in the data root. If you kill it, creeld restarts it, and containers keep running",
  },

  // cluster
  not_a_manager: {
    ...PRECONDITION,
    status: 503,
    text: 'This node is not a swarm manager. Use "docker swarm init" or "docker swarm join" to connect this node to swarm and try again.',
  },
  worker_not_manager: {
    ...PRECONDITION,
    status: 503,
    text: "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Please run this command on a manager node or promote the current node to a manager.",
  },
  already_in_swarm: {
    ...PRECONDITION,
    status: 503,
    text: 'This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.',
  },
  not_in_swarm: { ...PRECONDITION, status: 503, text: "This node is not part of a swarm" },
  swarm_locked: {
    ...PRECONDITION,
    status: 503,
    text: 'Swarm is encrypted and needs to be unlocked before it can be used. Please use "docker swarm unlock" to unlock it.',
  },
  locked_leave: {
    ...PRECONDITION,
    status: 503,
    text: "Swarm is encrypted and locked. Please unlock it first or use `--force` to ignore this message.",
  },
  swarm_not_locked: { ...PRECONDITION, text: "swarm is not locked" },
  wrong_unlock_key: {
    ...UNAUTHENTICATED,
    text: "swarm could not be unlocked: invalid key provided",
    hint: "a manager that was not running when the key was rotated still needs the old key",
  },
  last_manager: {
    ...PRECONDITION,
    status: 503,
    text: "You are attempting to leave the swarm on a node that is participating as a manager. {detail}",
  },
  no_leader: {
    ...UNAVAILABLE,
    text: "The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online.",
  },
  not_leader: { ...UNAVAILABLE, text: "this manager is not the leader; the leader is {leader}" },
  proposal_dropped: {
    ...UNAVAILABLE,
    text: "the outcome is unknown: the change may or may not have been applied, as the leader did not confirm it",
    hint: "check whether it was applied; if not, try again",
  },
  not_plannable: {
    ...INVALID,
    text: "{what} cannot be planned: only changes to services, nodes and networks of the cluster can",
  },
  queue_full: { ...EXHAUSTED, text: "too many requests are waiting; try again in a moment" },
  too_large: {
    ...INVALID,
    status: 413,
    text: "the change is too large: it has {size} bytes, and the limit is {max}",
  },
  stopped: { ...UNAVAILABLE, text: "{what} is stopping" },
  timeout: {
    ...UNAVAILABLE,
    status: 504,
    text: "{what} did not respond within {ms} ms",
    hint: "check that it is running and reachable, then try again",
  },
  storage_damaged: {
    ...INTERNAL,
    text: "{path} is damaged: {message}",
    hint: "if other managers are running, remove this node from the cluster and join it again: they send it the cluster's data. Otherwise restore a backup",
  },
  raft_log_lost: {
    ...UNAVAILABLE,
    text: "this manager has lost a part of its Raft log, and cannot join the other managers again: {message}",
    hint: "it keeps trying. Start a majority of the managers without it, or run 'creel swarm init --force-new-cluster' on the one with the newest data",
  },
  data_format_newer: {
    ...PRECONDITION,
    status: 500,
    text: "{path} was written by a newer version of Creel (format {found}; this version supports up to {known})",
    hint: "start the newer version, or restore an older backup",
  },
  invalid_token: {
    ...INVALID,
    text: "invalid join token",
    hint: "copy the whole token that a manager prints: creel swarm join-token worker|manager",
  },
  wrong_token: {
    ...UNAUTHENTICATED,
    status: 400,
    text: "the join token was refused: it belongs to another cluster, or it has been rotated",
    hint: "get the current token on a manager: creel swarm join-token worker|manager",
  },
  expired_token: {
    ...UNAUTHENTICATED,
    status: 400,
    text: "the join token expired at {at}",
    hint: "create a new one on a manager: creel swarm join-token --rotate worker|manager",
  },
  wrong_ca: {
    ...UNAUTHENTICATED,
    status: 400,
    text: "remote CA does not match fingerprint. Expected: {expected}, got {found}",
    hint: "the address belongs to another cluster, or the connection is being intercepted",
  },
  build_node_unavailable: { ...UNAVAILABLE, text: "build node {node} is unavailable: {message}" },
  remote_unreachable: {
    ...UNAVAILABLE,
    text: "cannot reach {addr}: {message}",
    hint: "check the address, and that port 2377/tcp is open between the nodes",
  },
  clocks_differ: {
    ...UNAVAILABLE,
    text: "cannot reach {addr}: {message}",
    hint: "compare the clocks of the two machines, and run chrony or systemd-timesyncd on both; if they are right, creel info on that machine says why its certificate is not renewed",
  },
  certificate_expired: {
    ...UNAUTHENTICATED,
    status: 503,
    text: "this node's certificate expired at {at}, and is not renewed automatically because {reason}",
    hint: "run on this node the creel swarm join command that creel swarm join-token worker|manager prints on a manager; the node keeps its id and labels",
  },
  membership_failed: { ...UNAVAILABLE, text: "this node's cluster membership could not start: {message}" },
  clock_skew: {
    ...INVALID,
    text: "the clock of this machine is {hours} hours {direction} that of the manager {addr}: set both clocks, then join again",
    hint: "run chrony or systemd-timesyncd on every node",
  },
  unauthenticated: {
    ...UNAUTHENTICATED,
    text: "no valid certificate of this cluster was presented",
    hint: "check that both nodes belong to the same cluster, and that their clocks are right",
  },
  permission_denied: { ...DENIED, text: "permission denied: a {role} may not call {method}" },
  not_allowed: { ...DENIED, text: "permission denied: the {role} {user} may not {what}" },
  authorization_denied: { ...DENIED, text: "authorization denied by plugin {plugin}: {message}" },
  not_a_user: {
    ...UNAUTHENTICATED,
    text: "the manager {node} refuses the connection: {reason}",
    hint: "ask an admin for a new context file, from creel user add",
  },
  dashboard_not_published: {
    ...NOT_FOUND,
    text: "the dashboard is not published",
    hint: "see creel dashboard publish",
  },
  no_such_login: { ...NOT_FOUND, text: "no such login: {id}", hint: "see creel dashboard logins" },
  no_such_user: { ...NOT_FOUND, text: "no such user: {name}", hint: "see creel user ls" },
  user_name_taken: {
    ...EXISTS,
    text: "there is already a user {name}",
    hint: "--replace issues a new certificate, and revokes the old one",
  },
  wrong_peer: {
    ...UNAUTHENTICATED,
    status: 503,
    text: "connected to the wrong node: expected {expected}, found {found}",
    hint: "the address may have been given to another node",
  },
  node_removed: {
    ...DENIED,
    text: "node {id} was removed from the cluster",
    hint: "to add it again, run creel swarm leave --force on it, then creel swarm join with a token",
  },
  demote_last_manager: {
    ...PRECONDITION,
    status: 400,
    text: "attempting to demote the last manager of the swarm",
    hint: "promote another node first",
  },
  quorum_would_be_lost: {
    ...PRECONDITION,
    status: 400,
    text: "can't remove member from the raft: this would result in a loss of quorum",
    hint: "first restart the managers that are unreachable, or demote those instead",
  },
  original_cluster_alive: {
    ...PRECONDITION,
    text: "the original cluster is still running (a manager answers at {managers}), so its jobs would run twice: shut it down, use --rehearse for a drill, or restore anyway with --force",
  },
  node_copied: {
    ...ABORTED,
    text: "node {id} is already connected from {addr}",
    hint: "if this machine's data directory is a copy, run creel swarm leave --force here, then creel swarm join; to replace that machine, shut it down first",
  },
  node_cloned: {
    ...PRECONDITION,
    status: 500,
    text: "this machine is a clone of node {id}, which {seen}",
    hint: "to discard this copy of the node, run creel swarm leave --force here; to use it instead, shut down the other machine and run creel node set-address INTERFACE here",
  },
  mount_in_the_way: {
    ...PRECONDITION,
    text: "{path} is not removed, because something is mounted on {mount}",
    hint: "unmount it, then try again",
  },
  address_lost: {
    ...PRECONDITION,
    status: 500,
    text: "this node listens on {addr}, which its machine does not have",
    hint: "give the machine this address again, or change the node's address: creel node set-address",
  },
  manager_moved: {
    ...PRECONDITION,
    status: 500,
    text: "this manager's address {addr} does not belong to this machine",
    hint: "give the machine this address again, or change the node's address: creel node set-address; if its data directory is a copy of another manager's, run creel swarm leave --force, then creel swarm join",
  },
  session_replaced: {
    ...ABORTED,
    text: "this session was closed because node {id} opened a newer one",
    hint: "if this repeats, two machines may be running with copies of the same data directory",
  },
  heartbeat_failure: {
    ...UNAVAILABLE,
    text: "heartbeat failure: node {id} sent no heartbeat in time",
    hint: "check that the node is running and can reach the managers",
  },
  listen_failed: {
    ...UNAVAILABLE,
    status: 500,
    text: "cannot listen on {addr}: {message}",
    hint: "another process may be using the address, or it does not belong to this machine",
  },
  protocol_mismatch: {
    ...PRECONDITION,
    status: 400,
    text: "the node uses protocol version {found}, but this manager supports only version {known}",
    hint: "upgrade both to the same release",
  },
  peer_outdated: {
    ...UNIMPLEMENTED,
    text: "{addr} runs an older version that does not support this call: {message}",
    hint: "upgrade both to the same release; containers keep running when creel-engine restarts",
  },
  no_such_env_value: {
    ...NOT_FOUND,
    text: "the variable {name} is not set in the cluster for stack {stack}",
    hint: "see creel env ls --project {stack}",
  },
  environment_not_named: {
    ...PRECONDITION,
    text: "stack {stack} is the environment {environment}: name it with --environment {environment}, or with --project {stack} if this checkout has no creel.yaml",
  },
  other_environment: {
    ...PRECONDITION,
    text: "on this cluster, stack {stack} is the environment {environment}, not {named}: if you have renamed it, run creel up --reset-environment",
  },
  environment_overlap: {
    ...PRECONDITION,
    text: "{user} would share resources with {environment}: {objects}. Give each its own; if both are meant to use one, {remedy}",
  },
  no_such_preview: { ...NOT_FOUND, text: "stack {stack} is not a preview", hint: "see creel preview ls" },
  preview_limit: {
    ...PRECONDITION,
    text: "{message}",
    hint: "an admin can raise the limit with creel preview settings {option}",
  },
  preview_copy_denied: {
    ...DENIED,
    text: "the previews {prefix}-* may not start from the backups of stack {stack}",
    hint: "an admin can allow it with creel preview settings --allow-copy {prefix}={stack}",
  },
  no_such_deployment: {
    ...NOT_FOUND,
    text: "stack {stack} has no {which}",
    hint: "see creel stack history {stack}",
  },
  no_such_route: {
    ...NOT_FOUND,
    text: "no route has the host {host}{more}",
    hint: "add one with the service label creel.http.hosts",
  },
  no_such_service: { ...NOT_FOUND, text: "service {id} not found" },
  no_such_task: { ...NOT_FOUND, text: "task {id} not found" },
  no_such_endpoint: {
    ...NOT_FOUND,
    text: "no service or task on the cluster's networks has the name or address {name}",
  },
  no_such_node: { ...NOT_FOUND, text: "node {id} not found" },
  service_name_taken: {
    ...EXISTS,
    text: "name conflicts with an existing object: service {name} already exists",
  },
  network_name_taken: { ...EXISTS, text: "network with name {name} already exists" },
  secret_name_taken: { ...EXISTS, text: "secret {name} already exists" },
  config_name_taken: { ...EXISTS, text: "config {name} already exists" },
  secret_in_use: { ...INVALID, text: "secret '{name}' is in use by the following {services}" },
  config_in_use: { ...INVALID, text: "config '{name}' is in use by the following {services}" },
  secret_not_found: { ...INVALID, text: "secret not found: {name}" },
  config_not_found: { ...INVALID, text: "config not found: {name}" },
  rebalance_under_way: {
    ...PRECONDITION,
    text: "the cluster is already being rebalanced: {moves} tasks have yet to move",
    hint: "wait until they have moved, then try again",
  },
  operation_failed: { ...PRECONDITION, text: "{message}" },
  database_login_failed: { ...PRECONDITION, text: "{message}" },
  backup_damaged: { ...PRECONDITION, text: "{message}" },
  repository_missing: { ...PRECONDITION, text: "{message}" },
  repository_password_wrong: { ...PRECONDITION, text: "{message}" },
  no_such_operation: { ...NOT_FOUND, text: "no such operation: {id}" },
  no_such_backup: { ...NOT_FOUND, text: "{message}", hint: "creel backup ls lists the backups" },
  backups_not_set_up: {
    ...PRECONDITION,
    text: "the cluster has no repository for backups: run creel backup init",
  },
  place_unavailable: { ...PRECONDITION, text: "{message}" },
  volume_data_missing: {
    ...PRECONDITION,
    text: "the data of volume {name} is missing on this node: the volume was removed, or created again",
  },
  nodes_outdated: {
    ...PRECONDITION,
    text: "{what} needs a newer release of Creel on these nodes: {nodes}",
    hint: "run creel cluster upgrade, and remove the nodes that will not return with creel node rm",
  },
  client_too_old: {
    ...PRECONDITION,
    text: "this deployment would {harm}: use creel {oldest} or newer, or send {field} to the REST API",
  },
  node_too_old: {
    ...PRECONDITION,
    text: "Creel on {node} is too old for this cluster: install {version} or newer there",
  },
  release_too_old: {
    ...PRECONDITION,
    text: "Creel on {nodes} is older than {oldest}, the oldest release that works with this one: first run creel cluster upgrade MACHINE... with the client of {oldest}, and then again with the current client",
  },
  cluster_too_old: {
    ...PRECONDITION,
    text: "the cluster's version is below {oldest}, and these nodes hold it back: {nodes}. First run creel cluster upgrade with the client of {oldest}, and remove the nodes that will not return with creel node rm",
  },
  entry_too_new: {
    ...PRECONDITION,
    status: 503,
    text: "entry {index} of the Raft log was written by a newer release of Creel and cannot be applied: upgrade this manager",
  },
  rotation_under_way: {
    ...PRECONDITION,
    text: "{kind} {name} is already being rotated",
    hint: "wait until the services that use it are updated, or roll one of them back",
  },
  published_port_taken: {
    ...INVALID,
    text: "port '{port}' is already in use by service '{service}' as an ingress port",
  },
  ineffective_settings: {
    ...INVALID,
    text: "nothing was deployed, because --strict found settings without effect:{settings}",
  },
  loss_not_accepted: {
    ...PRECONDITION,
    text: "nothing was changed, because this would lose or expose something:{losses}",
  },
  host_access_denied: {
    ...INVALID,
    status: 403,
    text: "this cluster does not allow host access for services ({options})",
    hint: "allow it with creel swarm update --host-access=true; services can then get root on all nodes",
  },
  port_of_routes: {
    ...INVALID,
    text: "port {port} is in use by the cluster's routes, such as {route}",
    hint: "give the service a route with the label creel.http.hosts, or publish another port",
  },
  host_of_dashboard: {
    ...EXISTS,
    text: "the host {host} belongs to the dashboard, with all of its paths",
    hint: "choose another host",
  },
  route_taken: {
    ...EXISTS,
    text: "the route {route} belongs to service {service}",
    hint: "remove it from that service first, or choose another host or path",
  },
  port_of_program: {
    ...INVALID,
    text: "port {port} is in use by {program} on {nodes}",
    hint: "publish another port, or stop that program",
  },
  out_of_sequence: {
    ...INVALID,
    status: 500,
    // Docker clients match this exact text to decide whether to retry.
    text: "rpc error: code = Unknown desc = update out of sequence",
  },
  node_not_down: { ...PRECONDITION, status: 400, text: "node {id} is not down and can't be removed" },
  node_is_manager: {
    ...PRECONDITION,
    status: 400,
    text: "node {id} is a cluster manager and is a member of the raft cluster. It must be demoted to worker before removal",
  },
  swarm_network_in_use: { ...PRECONDITION, status: 403, text: "network {id} is in use by {user}" },
  network_attached: {
    ...PRECONDITION,
    status: 403,
    text: "network {id} is in use by container {container} on node {node}",
    hint: "remove the container, or disconnect it with creel network disconnect",
  },
  network_not_attachable: {
    ...DENIED,
    text: "Could not attach to network {name}: network {name} not manually attachable",
    hint: "only services can use this network; to connect single containers, create one with creel network create --driver overlay --attachable",
  },
  network_failed: {
    ...PRECONDITION,
    status: 500,
    text: "network {name} cannot be set up on this node: {message}",
  },
  too_many_attachments: {
    ...EXHAUSTED,
    status: 429,
    text: "this node has reached its limit of {max} addresses on cluster networks",
    hint: "remove containers that are connected to cluster networks, or run new ones on another node",
  },

  internal: { ...INTERNAL, text: "{message}" },
} as const satisfies Record<string, ErrorEntry>;

/** The code of an error. */
export type ErrorCode = keyof typeof ERRORS;
