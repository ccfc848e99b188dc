"""The few calls of Debian's liblmdb that tests need. A failed call raises OSError."""

import ctypes
import errno

NOSUBDIR, RDONLY, WRITEMAP = 0x4000, 0x20000, 0x80000
_NOT_FOUND = -30798
_library = ctypes.CDLL("liblmdb.so.0")


class _Value(ctypes.Structure):
    _fields_ = (("size", ctypes.c_size_t), ("data", ctypes.POINTER(ctypes.c_char)))


def _value(text: str) -> _Value:
    return _Value(len(text), ctypes.create_string_buffer(text.encode()))


def _check(code: int) -> None:
    if code:
        raise OSError(code if code > 0 else errno.EBADMSG, f"LMDB's error {code}")


class Lmdb:
    """An open environment, with its unnamed database."""

    def __init__(self, path: str, flags: int = 0) -> None:
        self.env, self.transaction, self.table = ctypes.c_void_p(), ctypes.c_void_p(), ctypes.c_uint()
        _check(_library.mdb_env_create(ctypes.byref(self.env)))
        if code := _library.mdb_env_open(self.env, path.encode(), flags, 0o644):
            self.close()
            _check(code)

    def close(self) -> None:
        _library.mdb_env_close(self.env)

    def begin(self, flags: int = 0) -> None:
        _check(_library.mdb_txn_begin(self.env, None, flags, ctypes.byref(self.transaction)))
        _check(_library.mdb_dbi_open(self.transaction, None, 0, ctypes.byref(self.table)))

    def commit(self, key: str) -> None:
        """Adds the key to the transaction that begin() has started, and commits that."""
        _check(_library.mdb_put(self.transaction, self.table, ctypes.byref(_value(key)), ctypes.byref(_value(key)), 0))
        _check(_library.mdb_txn_commit(self.transaction))

    def put(self, key: str) -> None:
        self.begin()
        self.commit(key)

    def has(self, key: str) -> bool:
        self.begin(RDONLY)
        code: int = _library.mdb_get(self.transaction, self.table, ctypes.byref(_value(key)), ctypes.byref(_Value()))
        _library.mdb_txn_abort(self.transaction)
        _check(0 if code == _NOT_FOUND else code)
        return code == 0
