// Finds the certificates that a reverse proxy serves on this node, with their keys.

import { createPrivateKey, type KeyObject, type X509Certificate } from "node:crypto";
import { connect } from "node:tls";
import type { CertificateSearch } from "@creel/shared/gen/cluster/v1/docker.ts";
import { classifyPath } from "@creel/shared/mount-kinds";
import { TASK_LABEL } from "@creel/shared/task-template";
import { decodeText } from "@creel/shared/text";
import type { StepContext } from "../volumes/environment.ts";
import type { Docker, DockerInfo } from "./client.ts";
import { filesBelow, readSmallFile } from "./files.ts";
import { secretsFolder } from "./swarm.ts";

const HTTPS = 443;
const HANDSHAKE_MS = 5_000;
const MAX_CHAIN = 5;
/** Caddy has its keys in `.local/share/caddy/certificates/CA/HOST`. */
const KEY_DEPTH = 7;
/** Key directories of proxies that are installed directly on the host. */
const HOST_FOLDERS = ["/etc/letsencrypt/archive", "/var/lib/caddy"];
const PEM_KEY = /-----BEGIN [A-Z ]{0,4}PRIVATE KEY-----[^-]+-----END [A-Z ]{0,4}PRIVATE KEY-----/g;

/** Returns each host's chain and key as PEM. A TLS handshake determines which of the proxy's key files is in use. */
export async function findCertificates(
  docker: Docker,
  { hosts, containerIds }: CertificateSearch,
): Promise<Record<string, string>> {
  const info = await docker.get<DockerInfo>("/info");
  const proxies = (await docker.containers()).filter(({ Id }) => containerIds.includes(Id));
  const bound = proxies
    .flatMap(({ Ports }) => Ports ?? [])
    .find(({ PublicPort }) => PublicPort === HTTPS)?.IP;
  const address = bound && !["0.0.0.0", "::"].includes(bound) ? bound : "127.0.0.1";
  const roots: string[][] = [];
  for (const { Id } of proxies) {
    const mounts = (await docker.container(Id))?.Mounts ?? [];
    roots.push([...mounts.map(({ Source }) => Source), secretsFolder(info, Id)]);
  }
  return await search(address, hosts, [...roots.flat(), ...HOST_FOLDERS]);
}

/** Like {@link findCertificates}, for a proxy that runs as a Creel task. */
export async function findTaskCertificates(
  { engine }: StepContext,
  taskId: string,
  hosts: string[],
): Promise<Record<string, string>> {
  const [proxy] = (await engine.containers.list({ all: false, labels: { [TASK_LABEL]: taskId } })).containers;
  if (!proxy) return {};
  const { mounts } = await engine.containers.inspect({ id: proxy.id });
  return await search(
    "127.0.0.1",
    hosts,
    mounts.map(({ source }) => source),
  );
}

async function search(address: string, hosts: string[], roots: string[]): Promise<Record<string, string>> {
  const chains = await Promise.all(
    hosts.map(async (host) => ({ host, chain: await servedChain(address, host) })),
  );
  const wanted = new Set(chains.filter(({ host, chain }) => chain[0]?.checkHost(host.replace("*", "any"))));
  const found: Record<string, string> = {};
  for (const root of roots.filter((path) => path.length > 1 && !classifyPath(path).isInterface)) {
    if (wanted.size === 0) break;
    for await (const path of filesBelow(root, KEY_DEPTH)) {
      if (!/\.(key|pem|json)$|\/[^.]+$/.test(path)) continue;
      for (const key of parsePrivateKeys(decodeText((await readSmallFile(path)) ?? "")))
        for (const each of wanted) {
          if (!each.chain[0]?.checkPrivateKey(key)) continue;
          found[each.host] = each.chain.join("") + key.export({ type: "pkcs8", format: "pem" });
          wanted.delete(each);
        }
    }
  }
  return found;
}

/** The private keys in a PEM file, or in Traefik's acme.json, which has them in base 64. */
export function parsePrivateKeys(text: string): KeyObject[] {
  const decoded = [...text.matchAll(/"key":\s*"([\w+/=]+)"/gi)].map(([, value = ""]) =>
    Buffer.from(value, "base64"),
  );
  return ([text, ...decoded].join("\n").match(PEM_KEY) ?? []).flatMap((pem) => {
    try {
      return createPrivateKey(pem);
    } catch {
      // an unparsable key cannot be in use by the proxy either
      return [];
    }
  });
}

function servedChain(address: string, host: string): Promise<X509Certificate[]> {
  return new Promise((resolve) => {
    const options = {
      host: address,
      port: HTTPS,
      servername: host.replace("*", "any"),
      rejectUnauthorized: false,
    };
    const chain: X509Certificate[] = [];
    const socket = connect(options, () => {
      for (
        let each = socket.getPeerX509Certificate();
        each && chain.length < MAX_CHAIN;
        each = each.issuerCertificate
      )
        chain.push(each);
      socket.destroy();
    });
    socket.setTimeout(HANDSHAKE_MS, () => socket.destroy());
    socket.on("error", () => socket.destroy()).on("close", () => resolve(chain));
  });
}
