import { readdirSync } from "node:fs";
import { join } from "node:path";
import { buildImage, type ImageFile } from "../../../tools/src/image.ts";
import { unpacked } from "../../../tools/src/servers.ts";
import { busyboxFiles, withLibraries } from "./images.ts";

const LIBRARIES = "/usr/lib/postfix";
/** The user `app` of the image. */
const OWNER = 1000;

const MAIN = `compatibility_level = 3.6
myhostname = mail.example.test
mail_owner = app
setgid_group = more
default_privs = nobody
maillog_file = /dev/stdout
mynetworks_style = subnet
smtpd_peername_lookup = no
smtpd_client_connection_count_limit = 0
smtpd_relay_restrictions = permit_mynetworks, reject_unauth_destination
alias_maps =
local_recipient_maps =
`;

const MASTER = `smtp inet n - n - - smtpd
cleanup unix n - n - 0 cleanup
rewrite unix - - n - - trivial-rewrite
postlog unix-dgram n - n - 1 postlogd
`;

const text = (path: string, content: string): ImageFile => ({ path, content: Buffer.from(content) });

/**
 * `mail:1`: Debian's nginx, and enough of its Postfix to accept or reject recipients. It trusts its own subnets,
 * and delivers nothing.
 */
export function mailImage(): Promise<Buffer> {
  const folder = unpacked(LIBRARIES);
  const programs = ["master", "smtpd", "cleanup", "trivial-rewrite", "postlogd"].map((name) =>
    join(folder, "sbin", name),
  );
  const libraries = readdirSync(folder).flatMap((name) => (name.endsWith(".so") ? join(folder, name) : []));
  const files: ImageFile[] = [
    ...busyboxFiles(),
    ...withLibraries(...programs, ...libraries, unpacked("/usr/sbin/nginx")),
    text(
      "etc/passwd",
      "root:x:0:0::/root:/bin/sh\napp:x:1000:1000::/:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\n",
    ),
    text("etc/group", "root:x:0:\napp:x:1000:\nmore:x:2000:\nnogroup:x:65534:\n"),
    text("etc/services", "smtp 25/tcp\n"),
    text("etc/postfix/main.cf", MAIN),
    text("etc/postfix/master.cf", MASTER),
    ...["var/lib/nginx/", "var/log/nginx/", "var/spool/postfix/pid/", "run/"].map((path) => ({ path })),
    ...["lib/postfix", "spool/postfix/private", "spool/postfix/public", "spool/postfix/incoming"].map(
      (path) => ({
        path: `var/${path}/`,
        owner: OWNER,
      }),
    ),
  ];
  const cmd = [`${LIBRARIES}/sbin/master`, "-i"];
  return buildImage({
    tag: "mail:1",
    files: [...new Map(files.map((file) => [file.path, file])).values()],
    cmd,
  });
}
