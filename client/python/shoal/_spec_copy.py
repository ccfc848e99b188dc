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


def copy_file(files: FileSystem, source: str, target: str) -> None:
    """Links are followed on both sides. The target is replaced by the whole copy if a new file can stand for it."""
    with files.open(source, "rb", buffering=0) as original:
        refuse_same(files, source, target)
        mode = original.stat().mode & 0o777
        allowed = _allowed(files, source, mode)
        try:
            old = RawFile(files, target, os.O_WRONLY)  # what may not be written is not replaced
        except FileNotFoundError:
            _replace(files, original, target, (mode | 0o200) & allowed & ~umask(), None)
            return
        with old:
            stat = files.stat(target)
            mode = stat.st_mode & allowed
            if stat.st_nlink == 1:
                with contextlib.suppress(PermissionError):  # the directory or the file is another's
                    _replace(files, original, target, mode, stat)
                    return
            if mode != stat.st_mode & 0o777:
                files.chmod(target, mode)
            original.pread_into(bytearray(1), 0)  # a source whose servers are away empties nothing
            old.truncate(0)
            copy_bytes(original, old)


def _allowed(files: FileSystem, source: str, mode: int) -> int:
    """The permissions that a copy may have: none for the group, or for others, if they can't read the source."""
    group, others = mode & 0o040, mode & 0o004
    if group and not others and "system.posix_acl_access" in files.listxattr(source):
        group = 0  # these bits are the mask of the ACL, and tell nothing of the group
    return 0o700 | (0o070 if group else 0) | (0o007 if others else 0)


def _replace(files: FileSystem, original: RawFile, target: str, mode: int, old: Optional[os.stat_result]) -> None:
    end, name = follow(files, target), part_name()
    part = os.path.join(os.path.dirname(end), name)
    pending.add(name)
    try:
        with RawFile(files, part, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600 if old else mode) as copy:
            try:
                if old:
                    _take_over(files, end, old, part)
                    files.chmod(part, mode)  # after the ACL, which sets it, too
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


def _take_over(files: FileSystem, path: str, stat: os.stat_result, part: str) -> None:
    """The owner and the attributes, of which the ACL is one."""
    new = files.stat(part)
    if (new.st_uid, new.st_gid) != (stat.st_uid, stat.st_gid):
        files.chown(part, stat.st_uid, stat.st_gid)
    for name in files.listxattr(part):  # from a default ACL
        files.removexattr(part, name)
    for name in files.listxattr(path):
        files.setxattr(part, name, files.getxattr(path, name))
