import { createHash, randomBytes, scryptSync } from "node:crypto";
import { gunzipSync, gzipSync } from "node:zlib";
import { parseUnlockKey } from "@creel/manager";
import { CreelError, invalid } from "@creel/shared";
import { seal, unseal } from "./sealing.ts";

/** That of a file with a password. Others have format 1. */
const FORMAT = 2;
const MAX_HEADER_BYTES = 4096;

/** A cluster's state as one of its managers saved it. */
export interface Backup {
  clusterId: string;
  /** The manager that saved it. */
  nodeId: string;
  /** A snapshot of the managers' store. */
  state: Uint8Array;
}

/** The first line of the file, as JSON. */
interface Header {
  "creel-backup": number;
  created: string;
  clusterId: string;
  nodeId: string;
  /** The state is encrypted with the cluster's unlock key. */
  locked: boolean;
  /** The state is encrypted with a key that is derived from this and the password of a repository. */
  salt?: string;
  /** Length and checksum of the body, which follows the header line. */
  bytes: number;
  sha256: string;
}

/** Encodes a header line followed by the gzipped state, encrypted with the unlock key or else the password, if either is set. */
export function encodeBackup(
  { clusterId, nodeId, state }: Backup,
  unlockKey: string,
  now: number,
  password = "",
): Buffer {
  const packed = gzipSync(state);
  const salt = unlockKey === "" && password !== "" ? randomBytes(16).toString("hex") : undefined;
  const key = salt ? deriveKey(password, salt) : unlockKey !== "" && parseUnlockKey(unlockKey);
  const body = key ? seal(packed, key, clusterId) : packed;
  const head: Header = {
    "creel-backup": salt ? FORMAT : 1,
    created: new Date(now).toISOString(),
    clusterId,
    nodeId,
    locked: unlockKey !== "",
    ...(salt && { salt }),
    bytes: body.length,
    sha256: digest(body),
  };
  return Buffer.concat([Buffer.from(`${JSON.stringify(head)}\n`), body]);
}

/** Reads the result of {@link encodeBackup}; throws an error for the user if the file or the unlock key is wrong. */
export function decodeBackup(file: Buffer, unlockKey: string, password = ""): Backup {
  const { clusterId, nodeId, locked, salt, bytes, sha256, ...head } = readHeader(file);
  if (head["creel-backup"] > FORMAT)
    throw new CreelError("data_format_newer", {
      path: "the backup",
      found: head["creel-backup"],
      known: FORMAT,
    });
  const body = file.subarray(file.indexOf("\n") + 1);
  if (body.length < bytes)
    throw invalid(
      `the backup is truncated: ${bytes - body.length} of ${bytes} bytes are missing; copy it again`,
    );
  if (body.length > bytes || digest(body) !== sha256)
    throw invalid("the backup is damaged: its checksum is wrong; copy it again, or use another backup");
  if (locked && unlockKey === "")
    throw invalid(
      "the backup is encrypted: enter the unlock key that the cluster had when the backup was made",
    );
  if (salt)
    return {
      clusterId,
      nodeId,
      state: gunzipSync(decryptWithPassword(body, password, String(salt), clusterId)),
    };
  // any node can write to the repository, and only managers have the password
  if (password !== "" && !locked)
    throw invalid("this file is not encrypted, so no manager has put it into the repository");
  const packed = locked ? unseal(body, parseUnlockKey(unlockKey), clusterId) : body;
  return { clusterId, nodeId, state: gunzipSync(packed) };
}

function decryptWithPassword(body: Buffer, password: string, salt: string, clusterId: string): Buffer {
  if (password === "")
    throw invalid("the backup is encrypted with the password of its repository: add --password-file");
  try {
    return unseal(body, deriveKey(password, salt), clusterId);
  } catch {
    throw invalid("wrong password: use the password that the repository had when the backup was made");
  }
}

function deriveKey(password: string, salt: string): Buffer {
  return scryptSync(password, salt, 32, { N: 2 ** 15, maxmem: 64 << 20 });
}

function readHeader(file: Buffer): Header {
  const end = file.subarray(0, MAX_HEADER_BYTES).indexOf("\n");
  try {
    const head = JSON.parse(file.subarray(0, Math.max(0, end)).toString());
    if (Number.isSafeInteger(head["creel-backup"])) return head;
  } catch {
    // other files are not JSON
  }
  throw invalid("this is not a backup: use a file that `creel cluster backup` has written");
}

function digest(bytes: Uint8Array): string {
  return createHash("sha256").update(bytes).digest("hex");
}
