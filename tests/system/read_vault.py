#!/usr/bin/env python3
"""Restores a folder from a vault without p2p-sync. Written from docs/internals/vault-format.md alone.

    read_vault.py LOCATION DIR < PHRASE

DIR must not exist, or be empty. If LOCATION has several folders for the phrase, name one as LOCATION/GROUP.
Restores what it can, and exits with 1 if anything is missing or damaged. Trusts everybody who could write to the vault.
Needs the packages in read_vault.txt.
"""

import hashlib
import hmac
import os
import re
import struct
import sys
import time
import unicodedata
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import cbor2
import zstandard
from blake3 import blake3
from cryptography.exceptions import InvalidSignature, InvalidTag
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from mnemonic import Mnemonic

PROTOCOL, HEADER, FOOTER, WRAP, MIB = b"p2p-sync/vault/1", 54, 20, 112, 1 << 20
EVENTS, MANIFEST, PACK, REPLACED, KEYS, UPCOMING = range(6)
RETIRED, HELD, RELEASED = range(128, 131)
PUT, DEL, DISCARD, BYLINE = 16, 17, 18, 23
FILE, DIRECTORY, LINK = range(3)
DAMAGE = (OSError, LookupError, ValueError, InvalidTag, InvalidSignature, cbor2.CBORError, zstandard.ZstdError)
problems: list[str] = []


def derive(purpose: str, material: bytes) -> bytes:
    return blake3(material, derive_key_context=f"p2p-sync vault 1 {purpose}").digest()


def require(condition: object, otherwise: str) -> None:
    if not condition:
        raise ValueError(otherwise)


def decompress(frame: bytes, limit: int) -> bytes:
    require(0 <= zstandard.frame_content_size(frame) <= limit, "bad content size")
    return zstandard.decompress(frame)


def unwrap(key: X25519PrivateKey, wrap: bytes, header: bytes) -> bytes:
    """Opens a message of RFC 9180. The HPKE of `cryptography` takes no associated data."""
    kem, suite = b"HPKE-v1KEM\0\x20", b"HPKE-v1HPKE\0\x20\0\x01\0\x03"

    def expand(secret: bytes, info: bytes, length: int) -> bytes:
        return hmac.digest(secret, length.to_bytes(2) + info + b"\1", "sha256")[:length]

    point = key.exchange(X25519PublicKey.from_public_bytes(wrap[:32]))
    extracted = hmac.digest(b"", kem + b"eae_prk" + point, "sha256")
    shared = expand(extracted, kem + b"shared_secret" + wrap[:32] + key.public_key().public_bytes_raw(), 32)
    context = b"\0" + b"".join(hmac.digest(b"", suite + part, "sha256") for part in (b"psk_id_hash", b"info_hash" + PROTOCOL))
    secret = hmac.digest(shared, suite + b"secret", "sha256")
    cipher = ChaCha20Poly1305(expand(secret, suite + b"key" + context, 32))
    return cipher.decrypt(expand(secret, suite + b"base_nonce" + context, 12), wrap[32:], header)


class Vault:
    """The objects of one group. `group` stays empty if the key opens none of them."""

    def __init__(self, root: Path, key: X25519PrivateKey) -> None:
        self.group, self.keys = b"", dict[bytes, bytes]()
        self.events: dict[bytes, tuple[Any, bytes]] = {}
        self.upcoming: dict[bytes, tuple[Any, bytes]] = {}
        self.manifests: dict[bytes, dict[bytes, dict[int, bytes]]] = defaultdict(lambda: defaultdict(dict))
        self.locations: dict[tuple[bytes, int], set[tuple[str, bytes, int, int]]] = defaultdict(set)
        self.described, self.replaced, self.damaged = set[str](), set[str](), dict[Path, Exception]()
        log, keys, self.packs = (
            {path.name: path for path in root.glob(pattern) if re.fullmatch("[0-9a-f]{64}", path.name)}
            for pattern in ("log/??/*", "keys/*", "packs/??/*")
        )
        for path in keys.values():
            with suppress(*DAMAGE):
                self.try_wraps(path.read_bytes(), key, root.name)
        for kind, objects in enumerate((keys, log)):
            for path in objects.values() if self.group else ():
                try:
                    for signed in cbor2.loads(self.read_object(path, kind)[1]):
                        self.add_record(*signed[:3])
                except DAMAGE as error:
                    self.damaged[path] = error
        for name in self.packs.keys() - self.described:
            with suppress(*DAMAGE):
                self.add_pack(name, *self.read_object(self.packs[name], 2))

    def try_wraps(self, data: bytes, key: X25519PrivateKey, directory: str) -> None:
        for index in range(min(int.from_bytes(data[HEADER : HEADER + 2]), 4096)):
            with suppress(InvalidTag, ValueError):
                plain = unwrap(key, data[HEADER + 2 + index * WRAP :][:WRAP], data[:HEADER])
                if derive("key id", plain[:32])[:16] == data[6:22] and derive("directory", plain[32:])[:16].hex() == directory:
                    self.keys[data[6:22]], self.group = plain[:32], plain[32:]

    def unseal(self, header: bytes, offset: int, sealed: bytes) -> bytes:
        require(header[6:22] in self.keys, "unknown data key")
        key = derive("object key", self.keys[header[6:22]] + self.group + header)
        return ChaCha20Poly1305(key).decrypt(offset.to_bytes(12), sealed, header)

    def read_object(self, path: Path, kind: int) -> tuple[bytes, bytes]:
        """Returns the header and the payload."""
        data = path.read_bytes()
        header, end = data[:HEADER], len(data) - FOOTER
        require(end > HEADER and header[:6] == b"p2pV\1" + bytes([kind]), "bad header")
        require(kind == 2 or blake3(data).hexdigest() == path.name, "does not match its name")
        start = end - int.from_bytes(self.unseal(header, end, data[end:]))
        require(start >= HEADER, "bad footer")
        body = self.unseal(header, start, data[start:end])
        return header, decompress(body[4 : 4 + int.from_bytes(body[:4])], 16 * MIB)

    def add_record(self, writer: bytes, record: bytes, signature: bytes) -> None:
        Ed25519PublicKey.from_public_bytes(writer).verify(signature, PROTOCOL + b"\0" + self.group + record)
        tag, _, *fields = cbor2.loads(record)
        if tag in (EVENTS, UPCOMING):
            for head, _, items in fields[0]:
                (self.events if tag == EVENTS else self.upcoming)[hashlib.sha256(b"\0" + head).digest()] = cbor2.loads(head), items
        elif tag == MANIFEST:
            self.manifests[fields[0]][writer][fields[1]] = fields[2]
        elif tag == PACK:
            self.add_pack(fields[0].hex(), fields[2], fields[3])
        elif tag in (REPLACED, RETIRED):
            self.replaced.update(name.hex() for name in fields[0])
        elif tag == KEYS:
            self.keys.update((derive("key id", key)[:16], key) for key in fields[1])
        elif tag > RELEASED:
            problems.append(f"a record has the unknown tag {tag}")

    def add_pack(self, name: str, header: bytes, entries: bytes) -> None:
        self.described.add(name)
        offset = HEADER
        for chunk, position, length in struct.iter_unpack(">32sII", entries):
            self.locations[chunk, position].add((name, header, offset, length))
            offset += length

    def read_chunk(self, chunk: bytes, position: int) -> bytes:
        for name, header, offset, length in self.locations[chunk, position]:
            with suppress(*DAMAGE), self.packs[name].open("rb") as pack:
                return decompress(self.unseal(header, offset, os.pread(pack.fileno(), length, offset)), MIB)
        raise ValueError("a chunk is missing or damaged")

    def chunk_lists(self, content: bytes, size: int) -> list[list[tuple[bytes, int]]]:
        """Returns a content's chunks with their positions, according to each writer."""
        if size <= MIB:
            return [[(content, 0)] if size else []]
        lists = (b"".join(parts[first] for first in sorted(parts)) for parts in self.manifests[content].values())
        return [[(hashes[at : at + 32], at // 32 + 1) for at in range(0, len(hashes), 32)] for hashes in lists]

    def has_content(self, content: bytes, size: int) -> bool:
        def has_chunk(chunk: tuple[bytes, int]) -> bool:
            return any(name not in self.replaced for name, *_ in self.locations[chunk])

        return any(all(map(has_chunk, chunks)) for chunks in self.chunk_lists(content, size))

    def write_content(self, content: bytes, size: int, path: bytes) -> None:
        for chunks in self.chunk_lists(content, size):
            with suppress(ValueError), open(path, "wb") as file:
                whole = blake3()
                for chunk in chunks:
                    file.write(data := self.read_chunk(*chunk))
                    whole.update(data)
                if whole.digest() == content:
                    return
            os.unlink(path)
        raise ValueError("its content is missing or damaged")


@dataclass(eq=False)
class Version:
    """A Put, or a Del if `kind` is None."""

    path: bytes
    order: tuple[int, bytes, int]
    head: Any
    byline: Any
    kind: int | None = None
    mode: int = 0
    mtime_ns: int = 0
    size: int = 0
    content: bytes = b""
    is_import: bool = False
    origins: set["Version"] = field(default_factory=set)

    def is_like(self, other: "Version") -> bool:
        return self.kind is not None and (self.kind, self.content) == (other.kind, other.content)


# The live versions of one path, each with the origins that it still has.
Heads = dict[Version, set[Version]]


def apply(heads: Heads, new: Version | None, base: list[Version]) -> Heads:
    """Applies a version, or a Discard if `new` is None."""
    origins = {origin for version in base for origin in version.origins}
    if new is None:
        heads = {head: kept - origins for head, kept in heads.items()}
    elif base and all(map(new.is_like, base)):
        new.origins = origins
        alive = origins & set().union(*heads.values())
        heads = {head: kept for head, kept in heads.items() if head not in base} | {new: alive}
    else:
        new.origins = {new}
        heads = {head: kept - origins for head, kept in heads.items() if not any(map(head.is_like, base))} | {new: {new}}
    return {head: kept for head, kept in heads.items() if kept}


def fold(events: dict[bytes, tuple[Any, bytes]]) -> dict[bytes, Heads]:
    paths: dict[bytes, Heads] = defaultdict(dict)
    versions: dict[tuple[Any, ...], Version] = {}
    for event, (head, body) in sorted(events.items(), key=lambda pair: (pair[1][0][4], pair[0])):
        items = [cbor2.loads(item) for item in cbor2.loads(body)[1]] if head[7] == 2 else []
        byline = next((item for item in items if item[0] == BYLINE), None)
        for index, item in enumerate(items):
            if item[0] not in (PUT, DEL, DISCARD):
                continue
            path, dots, new = item[1], item[7 if item[0] == PUT else 2], None
            base = [versions[path, *dot] for dot in dots if (path, *dot) in versions]
            if item[0] != DISCARD:
                new = versions[path, head[1][:8], head[2], index] = Version(path, (head[4], event, index), head, byline)
                if item[0] == PUT:
                    new.kind, new.mode, new.mtime_ns, new.size, new.content = item[2:7]
                    new.is_import = bool(item[8] & 1) and not dots
            paths[path] = apply(paths[path], new, base)
    return paths


def cut(text: bytes, limit: int) -> bytes:
    while 0 < limit < len(text) and text[limit] & 0xC0 == 0x80:
        limit -= 1
    return text[:limit]


def copy_names(copy: Version) -> Iterator[bytes]:
    parent, name = os.path.split(copy.path)
    dot = name.rfind(b".")
    stem, extension = (name[:dot], name[dot:]) if dot > 0 and len(name) - dot <= 32 else (name, b"")
    if copy.byline:
        visible = "".join(c for c in copy.byline[1] if unicodedata.category(c) not in ("Cc", "Cf") and c not in '"()*/:<>?\\|')
        device = cut(visible.encode(), 40).strip(b" .").decode()
        at = time.gmtime((copy.order[0] >> 16) // 1000 + 60 * copy.byline[2])
        name = stem + f" (conflict {device}, {at.tm_mday} {time.strftime('%b %H.%M', at)})".encode() + extension
        if device and len(name) <= 255:
            yield os.path.join(parent, name)
    for digits in ("", "-" + copy.order[1].hex()[:6], "-" + copy.order[1].hex()):
        end = f" (conflict {copy.head[1].hex()[:8]}-{copy.head[2]}{digits})".encode() + extension
        yield os.path.join(parent, cut(stem, 255 - len(end)) + end)


def is_valid(path: bytes) -> bool:
    return b"\0" not in path and not {b"", b".", b".."} & set(path.split(b"/"))


def implied(path: bytes) -> Version:
    return Version(path, (0, b"", 0), None, None, DIRECTORY, 0o755)


def build_tree(paths: dict[bytes, Heads]) -> dict[bytes, Version]:
    puts = {path: live for path, heads in paths.items() if (live := [head for head in heads if head.kind is not None])}
    for path in [path for path in puts if not is_valid(path)]:
        problems.append(f"{path!r} is not a valid path")
        del puts[path]
    parents = {path[: slash.start()] for path in puts for slash in re.finditer(b"/", path)}
    tree = {path: implied(path) for path in parents}
    copies: list[Version] = []
    for path, live in puts.items():
        live.sort(key=lambda head: head.order)
        winner = max(live, key=lambda head: (max((not o.is_import, o.order) for o in paths[path][head]), head.order))
        others = [head for head in live if head.kind != DIRECTORY and not head.is_like(winner)]
        copies += [head for n, head in enumerate(others) if not any(map(head.is_like, others[:n]))]
        if path in parents and winner.kind != DIRECTORY:
            copies.append(winner)
            winner = next((head for head in reversed(live) if head.kind == DIRECTORY), tree[path])
        tree[path] = winner
    for copy in sorted(copies, key=lambda copy: copy.order):
        tree[next(name for name in copy_names(copy) if name not in tree)] = copy
    return tree


def add_upcoming(vault: Vault, paths: dict[bytes, Heads], tree: dict[bytes, Version]) -> None:
    for event, (head, body) in sorted(vault.upcoming.items(), key=lambda pair: (pair[1][0][4], pair[0])):
        for index, item in enumerate(map(cbor2.loads, cbor2.loads(body)[1] if event not in vault.events else [])):
            if item[0] != PUT or item[2] != FILE or not item[5] or item[9] is not None:
                continue
            new = Version(item[1], (head[4], event, index), head, None, *item[2:7])
            parents = [new.path[: slash.start()] for slash in re.finditer(b"/", new.path)]
            is_free = all(tree[path].kind == DIRECTORY for path in parents if path in tree)
            is_free &= new.path not in tree or tree[new.path].kind != DIRECTORY
            is_latest = all(known.order < new.order for known in paths.get(new.path, ()))
            if is_valid(new.path) and is_free and is_latest and vault.has_content(new.content, new.size):
                problems.append(f"{new.path!r} is from an unfinished backup")
                tree.update({path: implied(path) for path in parents if path not in tree} | {new.path: new})


def restore(vault: Vault, tree: dict[bytes, Version], target: bytes) -> None:
    for path in sorted(path for path in tree if tree[path].kind == DIRECTORY):
        os.mkdir(os.path.join(target, path), 0o700)
    # A directory gets its mode and date after everything in it.
    for path, entry in sorted(tree.items(), reverse=True):
        place = os.path.join(target, path)
        try:
            if entry.kind == LINK:
                os.symlink(entry.content, place)
            else:
                if entry.kind == FILE:
                    vault.write_content(entry.content, entry.size, place)
                os.chmod(place, entry.mode & 0o777)
            if entry.mtime_ns or entry.kind != DIRECTORY:
                os.utime(place, ns=(entry.mtime_ns, entry.mtime_ns), follow_symlinks=False)
        except (OSError, ValueError) as error:
            problems.append(f"{path!r}: {error}")


def main(location: Path, target: Path) -> str | None:
    seed = bytes(Mnemonic("english").to_entropy(sys.stdin.read().lower().split()))
    key = X25519PrivateKey.from_private_bytes(hashlib.sha512(seed).digest()[:32])
    roots = [root for root in (location, *location.iterdir()) if re.fullmatch("[0-9a-f]{32}", root.name)]
    vaults = {root.name: vault for root in roots if (vault := Vault(root, key)).group}
    require(len(vaults) == 1, f"the phrase opens {len(vaults)} folders in {location}: {list(vaults)}")
    [vault] = vaults.values()
    problems.extend(f"{path}: {error!r}" for path, error in vault.damaged.items() if path.name not in vault.replaced)
    if vault.group not in vault.events:
        problems.append("the group's first event is missing")
    logged = {(head[1], head[2]) for head, _ in vault.events.values()}
    problems.extend(f"event {seq - 1} of {by.hex()} is missing" for by, seq in logged if seq and (by, seq - 1) not in logged)
    target.mkdir(parents=True, exist_ok=True)
    require(not any(target.iterdir()), f"{target} is not empty")
    paths = fold(vault.events)
    tree = build_tree(paths)
    add_upcoming(vault, paths, tree)
    restore(vault, tree, bytes(target))
    return "\n".join(problems) or None


if __name__ == "__main__":
    try:
        sys.exit(main(Path(sys.argv[1]).resolve(), Path(sys.argv[2])) if len(sys.argv) == 3 else __doc__)
    except (OSError, LookupError, ValueError) as failure:
        sys.exit(f"error: {failure}")
