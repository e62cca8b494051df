"""Creates, changes and describes directory trees. In Python, because Node has no calls for xattrs and devices.

Usage: trees.py create|create-text|change ROOT SEED COUNT, or trees.py describe ROOT
"""

import hashlib
import json
import os
import random
import shutil
import stat
import struct
import sys

# The sizes of ustar's name and prefix, their sum, a block, and where a PAX record's length gets another digit.
LIMITS = [100, 155, 256, 512, 990]
# Around the limits of 16 bits, six and seven octal digits, and 31 bits.
IDS = [0, 0, 1000, 65535, 65536, 0o777777, 0o1000000, 0o7777777, 0o10000000, 2**31 - 1]
TIMES = [-86400, 0, 1, 1_500_000_000, 1_700_000_000, 2**31 - 1, 2**31, 2**32, 8**11]
MODES = [0o644, 0o644, 0o755, 0o600, 0o444, 0, 0o4755, 0o2750, 0o1777]
SIZES = [0, 1, 511, 512, 513, 4096, 65535, 65536, 65537]
TEXT = [part.encode() for part in [" ", "\n", "\\", "=", "%41", "*", "[", "'", "-", "\u00e9", "e\u0301", "\U0001f480"]]
NOT_UTF8 = [b"\xff", b"\xe9", b"\xed\xa0\x80"]
XATTRS = ["user.a", "user.\u00e9", "user.a=b", "user." + "n" * 200]
NET_BIND_SERVICE = struct.pack("<5I", 0x02000001, 1 << 10, 0, 0, 0)
MIB = 1 << 20


def walk(directory: bytes = b"") -> list[bytes]:
    """All paths, parents first."""
    found = []
    for name in sorted(os.listdir(directory or b".")):
        path = os.path.join(directory, name)
        found += [path] + (walk(path) if is_directory(path) else [])
    return found


def is_directory(path: bytes) -> bool:
    return stat.S_ISDIR(os.lstat(path).st_mode)


def acl(user: int) -> bytes:
    """user::rwx, user:USER:rw-, group::r-x, mask::rwx, other::r--"""
    entries = [(1, 7, -1), (2, 6, user), (4, 5, -1), (16, 7, -1), (32, 4, -1)]
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


class Generator:
    def __init__(self, seed: int, text_only: bool) -> None:
        self.random = random.Random(seed)
        self.parts = TEXT if text_only else TEXT + NOT_UTF8
        self.kinds = ["file"] * 8 + ["directory"] * 3
        if not text_only:
            self.kinds += ["symlink"] * 3 + ["link"] * 3 + ["sparse", "special"]
        self.files: list[bytes] = []

    def name(self, length: int) -> bytes:
        part = self.random.choice(self.parts) if length > 5 and self.random.random() < 0.3 else b""
        letters = bytes(self.random.choices(b"abcdefghij", k=length - len(part)))
        at = self.random.randint(0, len(letters))
        return letters[:at] + part + letters[at:]

    def path(self, start: bytes) -> bytes:
        """A path below `start`, whose length is near a limit if `start` is short enough."""
        length = self.random.choice(LIMITS + [20, 100, 100]) + self.random.randint(-6, 2)
        path = os.path.join(start, self.name(8))
        while (left := length - len(path) - 1) > 0:
            path += b"/" + self.name(min(left, self.random.choice([30, 99, 100, 101, 255, 255])))
        return path

    def add(self, path: bytes, kind: str) -> None:
        os.makedirs(os.path.dirname(path) or b".", exist_ok=True)
        if kind == "directory":
            os.mkdir(path)
        elif kind == "symlink":
            os.symlink(self.path(self.random.choice([b"", b"/", b"..", b"./a//"])), path)
        elif kind == "link" and self.files:
            os.link(self.random.choice(self.files), path)
        elif kind == "special":
            # Major 240 is reserved for local use.
            device = os.makedev(240, self.random.choice([1, 256, 2**20 - 1]))
            os.mknod(path, self.random.choice([stat.S_IFIFO, stat.S_IFCHR, stat.S_IFBLK]), device)
        else:
            with open(path, "xb") as file:
                if kind == "sparse":
                    file.truncate(MIB + MIB // 2)
                    for piece in range(self.random.choice([0, 1, 5, 30])):
                        os.pwrite(file.fileno(), self.random.randbytes(10), piece * 8192)
                else:
                    file.write(self.random.randbytes(self.random.choice(SIZES)))
            self.files.append(path)

    def set_metadata(self, path: bytes) -> None:
        pick = self.random.choice
        os.lchown(path, pick(IDS), pick(IDS))
        mode = os.lstat(path).st_mode
        if not stat.S_ISLNK(mode):
            os.chmod(path, pick(MODES))
        if stat.S_ISREG(mode) or stat.S_ISDIR(mode):
            for name in os.listxattr(path):
                os.removexattr(path, name)
            attributes = [
                (pick(XATTRS), pick([b"", b"text", b"\0\n=\xff"])),
                ("system.posix_acl_access", acl(pick(IDS))),
                ("system.posix_acl_default", acl(7)) if stat.S_ISDIR(mode) else ("security.capability", NET_BIND_SERVICE),
            ]
            for name, value in attributes:
                if self.random.random() < 0.15:
                    os.setxattr(path, name, value)
        os.utime(path, ns=(0, pick(TIMES) * 10**9 + pick([0, 0, 250_000_000])), follow_symlinks=False)

    def create(self, count: int) -> None:
        # With any seed and any short prefix, one file has a slash as its 100th byte.
        for length in range(90, 102):
            self.add(b"s" * length + b"/file", "file")
        directories = [b""]
        for _ in range(count):
            path = self.path(self.random.choice([b"", self.random.choice(directories)]))
            self.add(path, self.random.choice(self.kinds))
            directories.append(path if is_directory(path) else os.path.dirname(path))
        for path in walk():
            self.set_metadata(path)

    def change(self, count: int) -> None:
        """Deletes files, and changes their types and metadata."""
        # Overlay separates a hard link from its other names when it changes, which no archive can reproduce.
        paths = [path for path in walk() if is_directory(path) or os.lstat(path).st_nlink == 1]
        for path in sorted(self.random.sample(paths, count), reverse=True):
            action = self.random.choice(["delete", "replace", "refill", "metadata", "metadata", "touch"])
            if action == "metadata":
                self.set_metadata(path)
            elif action == "touch":
                os.utime(path, (0, self.random.randrange(2**30)), follow_symlinks=False)
            else:
                (shutil.rmtree if is_directory(path) else os.unlink)(path)
                self.files = [file for file in self.files if not file.startswith(path)]
                if action != "delete":
                    path += b"/new" if action == "refill" else b""
                    self.add(path, self.random.choice(self.kinds))
                    self.set_metadata(path)


def describe() -> dict[str, dict]:
    def printable(name: bytes) -> str:
        return repr(name)[2:-1]

    tree = {}
    first_names: dict[tuple[int, int], bytes] = {}
    for path in walk():
        info = os.lstat(path)
        kind = stat.filemode(info.st_mode)[0]
        content = printable(os.readlink(path)) if kind == "l" else str(info.st_rdev)
        if kind == "-":
            with open(path, "rb") as file:
                content = hashlib.sha1(file.read()).hexdigest()
        names = sorted(set(os.listxattr(path, follow_symlinks=False)) - {"security.selinux"})
        values = [f"{name}:{os.getxattr(path, name, follow_symlinks=False).hex()}" for name in names]
        tree[printable(path)] = {
            "type": kind,
            "content": content,
            "mode": oct(stat.S_IMODE(info.st_mode)),
            "owner": f"{info.st_uid}:{info.st_gid}",
            "time": info.st_mtime_ns // 10**9,
            "link": "" if kind == "d" else printable(first_names.setdefault((info.st_dev, info.st_ino), path)),
            "sparse": kind == "-" and info.st_blocks * 512 + MIB < info.st_size,
            "xattrs": " ".join(value for value in values if not value.startswith(("system.", "security."))),
            "acls": " ".join(value for value in values if value.startswith("system.")),
            "capabilities": " ".join(value for value in values if value.startswith("security.")),
        }
    return tree


command, root, *numbers = sys.argv[1:]
os.chdir(root)
if command == "describe":
    print(json.dumps(describe()))
else:
    generator = Generator(int(numbers[0]), command == "create-text")
    (generator.change if command == "change" else generator.create)(int(numbers[1]))
