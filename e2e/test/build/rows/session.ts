import type { Row } from "./row.ts";

/** What a client provides through a BuildKit session: secrets, agents and additional contexts. */
export const SESSION: Row[] = [
  {
    title: "a secret as a file",
    lines: [
      "RUN --mount=type=secret,id=s cp /run/secrets/s /x && stat -c '%u:%g %a' /run/secrets/s >>/x",
      "RUN test ! -e /run/secrets",
    ],
    args: ["--secret", "id=s,src=CONTEXT/a.txt"],
    prints: ["cat /x", "a\n0:0 400"],
  },
  {
    title: "a secret with path, owner and mode",
    lines: [
      "USER app",
      "RUN --mount=type=secret,id=s,target=/etc/key,uid=1000,gid=2000,mode=0440 stat -c '%u:%g %a' /etc/key >/tmp/x",
    ],
    args: ["--secret", "id=s,src=CONTEXT/a.txt"],
    prints: ["cat /tmp/x; test ! -e /etc/key && echo gone", "1000:2000 440\ngone"],
  },
  {
    title: "a secret as a variable",
    lines: ["RUN --mount=type=secret,id=s,env=KEY test ! -e /run/secrets/s && echo $KEY >/x"],
    args: ["--secret", "id=s,src=CONTEXT/a.txt"],
    prints: ["cat /x; echo KEY=$KEY", "a\nKEY="],
  },
  {
    title: "an ssh agent",
    lines: [
      "RUN --mount=type=ssh test -S $SSH_AUTH_SOCK && echo $SSH_AUTH_SOCK >/x",
      "RUN --mount=type=ssh,id=other test ! -e $SSH_AUTH_SOCK",
    ],
    args: ["--ssh", "default=CONTEXT/key.pem"],
    prints: ["cat /x", "/run/buildkit/ssh_agent.0"],
  },
  {
    title: "an ssh agent that is required",
    lines: ["RUN --mount=type=ssh,required true"],
    fails: /--ssh/,
  },
  {
    title: "a directory as a named context",
    lines: ["COPY --from=more c.txt /x", "RUN --mount=from=more,target=/m cat /m/sub/d.txt >>/x"],
    args: ["--build-context", "more=CONTEXT/dir"],
    prints: ["cat /x", "c\nd"],
  },
  {
    title: "a directory as a base image",
    lines: ["FROM more", "COPY a.txt /", "FROM busybox", "COPY --from=0 / /x"],
    args: ["--build-context", "more=CONTEXT/dir"],
    prints: ["ls /x", "a.txt\nc.txt\ninner\nsub"],
  },
  {
    title: "an image as a named context",
    lines: ["FROM alpine:3", "RUN echo 1 >/x"],
    args: ["--build-context", "alpine:3=docker-image://busybox"],
    prints: ["cat /x", "1"],
  },
  {
    title: "a git repository as a named context",
    lines: ["COPY --from=code docs /x"],
    args: ["--build-context", "code=git://127.0.0.1/project"],
    prints: ["cat /x/page", "text"],
  },
  {
    title: "insecure steps are refused",
    lines: ["RUN --security=insecure true"],
    fails: /not allowed/,
  },
];
