"""fsspec's copy of one file."""
from __future__ import annotations

import contextlib
import os
from typing import TYPE_CHECKING, Optional

from shoal._file import RawFile, copy_bytes
from shoal._spec_files import part_name, pending
from shoal._trees import follow, refuse_same
from shoal._umask import umask

if TYPE_CHECKING:
    from shoal._file_system import FileSystem

_ACL = "system.posix_acl_access"


def copy_file(files: FileSystem, source: str, target: str) -> None:
    """Copies a file, following links on both sides. The target is replaced atomically by a finished copy, unless it has
    other hard links or permissions forbid that; then it is overwritten in place."""
    with files.open(source, "rb", buffering=0) as original:
        refuse_same(files, source, target)
        facts = original.stat()
        mode = facts.mode & 0o777
        allowed = _allowed(files, source, mode)
        readers = None if mode & 0o004 else facts.gid
        try:
            # Fails if we may not write the target, so we don't replace it either.
            old = RawFile(files, target, os.O_WRONLY)
        except FileNotFoundError:
            _replace(files, original, target, (mode | 0o200) & allowed & ~umask(), None, readers)
            return
        with old:
            stat = files.stat(target)
            mode = stat.st_mode & allowed
            if readers is not None and (stat.st_gid != readers or _ACL in files.listxattr(target)):
                mode &= ~0o070
            if stat.st_nlink == 1:
                with contextlib.suppress(PermissionError):  # another user owns the directory or file: write in place
                    _replace(files, original, target, mode, stat, None)
                    return
            if mode != stat.st_mode & 0o777:
                files.chmod(target, mode)
            original.pread_into(bytearray(1), 0)  # if the source is unreadable, fail before truncating the target
            old.truncate(0)
            copy_bytes(original, old)


def _allowed(files: FileSystem, source: str, mode: int) -> int:
    """The permissions that a copy may have: none for the group, or for others, if they can't read the source."""
    group, others = mode & 0o040, mode & 0o004
    if group and not others and _ACL in files.listxattr(source):
        group = 0  # these bits are the mask of the ACL, and tell nothing of the group
    return 0o700 | (0o070 if group else 0) | (0o007 if others else 0)


def _replace(files: FileSystem, original: RawFile, target: str, mode: int, old: Optional[os.stat_result],
             readers: Optional[int]) -> None:
    """Copies `original` to a temporary file and renames that to `target`. `old` is the existing target's stat, if any.
    `readers` is the only group that may get the group permissions; None means any."""
    end, name = follow(files, target), part_name()
    part = os.path.join(os.path.dirname(end), name)
    pending.add(name)
    try:
        with RawFile(files, part, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode if not old and readers is None else 0o600) as copy:
            try:
                if old:
                    _take_over(files, end, old, part)
                    files.chmod(part, mode)  # after copying the ACL, which also changes the mode
                elif readers is not None:
                    _give_to_group(files, part, readers, mode)
                copy_bytes(original, copy)
                copy.flush()
                files.rename(part, end)
            except BaseException:
                with contextlib.suppress(OSError):
                    files.remove(part)
                raise
    except OSError as error:
        if error.filename == part:
            error.filename = target
        raise
    finally:
        pending.discard(name)


def _give_to_group(files: FileSystem, part: str, group: int, mode: int) -> None:
    if _ACL in files.listxattr(part):  # from a default ACL
        files.removexattr(part, _ACL)
    stat = files.stat(part)
    try:
        if mode & 0o070 and stat.st_gid != group:
            files.chown(part, stat.st_uid, group)
    except PermissionError:
        mode &= ~0o070
    files.chmod(part, mode)


def _take_over(files: FileSystem, path: str, stat: os.stat_result, part: str) -> None:
    """Gives the temporary file `part` the owner and extended attributes, including the ACL, of the file at `path`."""
    new = files.stat(part)
    if (new.st_uid, new.st_gid) != (stat.st_uid, stat.st_gid):
        files.chown(part, stat.st_uid, stat.st_gid)
    for name in files.listxattr(part):  # from a default ACL
        files.removexattr(part, name)
    for name in files.listxattr(path):
        files.setxattr(part, name, files.getxattr(path, name))
