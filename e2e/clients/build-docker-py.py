"""Builds the context in argv[1] with docker-py, and prints what the SDK returns."""

import io
import json
import sys

import docker

client = docker.from_env()
path = sys.argv[1]

image, log = client.images.build(path=path, tag="py:1", buildargs={"GREETING": "py"}, rm=True)
again, cached = client.images.build(path=path, tag="py:2", buildargs={"GREETING": "py"}, gzip=True)
dockerfile = io.BytesIO(b"FROM busybox\nRUN echo careful >&2; exit 3\n")
try:
    client.images.build(fileobj=dockerfile, nocache=True)
    failure = None
except docker.errors.BuildError as error:
    failure = {"message": error.msg, "log": list(error.build_log)}
try:
    client.images.build(fileobj=io.BytesIO(b"FROM busybox\nRUNN x\n"))
    refusal = None
except docker.errors.APIError as error:
    refusal = {"status": error.status_code, "message": error.explanation}
output = client.containers.run("py:1", remove=True).decode()
# The images' layers take space of the cache only once the images are gone.
client.images.remove(image.id, force=True)

print(
    json.dumps(
        {
            "tags": image.tags,
            "same": image.id == again.id,
            "log": [line["stream"] for line in log if "stream" in line],
            "cached": [line["stream"] for line in cached if "stream" in line],
            "output": output,
            "failure": failure,
            "refusal": refusal,
            "pruned": client.api.prune_builds(all=True)["SpaceReclaimed"],
        }
    )
)
