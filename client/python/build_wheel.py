"""Packs the package for pip, with libshoal and the libraries that it needs.

PEP 517 and 660; the format is https://packaging.python.org/specifications/binary-distribution-format/. libshoal is that
of $SHOAL_LIBRARY, else of this checkout's build, else the installed one, else it is built now, which takes minutes.
"""

import base64
import hashlib
import os
import platform
import re
import shutil
import subprocess
import tempfile
import zipfile
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
BUILD = ROOT / "build"
OLDEST_PYTHON = "3.15"


def _run(*command: object) -> str:
    words = [str(word) for word in command]
    try:
        return subprocess.run(words, check=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout
    except FileNotFoundError:
        raise SystemExit(f"{words[0]} is missing: install the package shoal-client, or run tools/need build, and try "
                         "again") from None
    except subprocess.CalledProcessError as error:
        raise SystemExit(f"{' '.join(words)} failed:\n{error.stdout[-4000:]}") from None


def _find_library() -> Path:
    if os.environ.get("SHOAL_LIBRARY"):
        return Path(os.environ["SHOAL_LIBRARY"])
    if not (BUILD / "CMakeCache.txt").exists():
        installed = re.search(r"libshoal\.so\.0 .*=> (.+)", _run("/sbin/ldconfig", "-p"))
        if installed:
            return Path(installed[1])
        _run("cmake", "-S", ROOT, "-B", BUILD, "--preset", "release", "-DBUILD_TESTING=OFF")
    _run("cmake", "--build", BUILD, "--target", "libshoal")
    return BUILD / "client" / "libshoal.so.0"


def _bundle(directory: Path) -> None:
    script = ROOT / "tools" / "packaging" / "bundle"
    if not script.exists():
        raise SystemExit(f"{script} is missing: this needs the whole repository, and pip 21.3 or newer")
    _run(script, _find_library(), directory)


def _pack(directory: str, files: dict[str, bytes]) -> str:
    version = _run("bash", ROOT / "tools" / "version", "--package").split()[-1]
    name = f"shoal-{version}"
    # Tag the wheel with this glibc version: older ones may lack symbols that the libraries need
    # (https://peps.python.org/pep-0600).
    glibc = os.environ.get("SHOAL_GLIBC", platform.libc_ver()[1]).replace(".", "_")
    tag = f"py3-none-manylinux_{glibc}_{platform.machine()}"
    metadata = (HERE / "METADATA.in").read_text().replace("@CPACK_PACKAGE_VERSION@", version)
    metadata = metadata.replace("@OLDEST_PYTHON@", OLDEST_PYTHON)
    files[f"{name}.dist-info/METADATA"] = metadata.encode()
    files[f"{name}.dist-info/entry_points.txt"] = (HERE / "entry_points.txt").read_bytes()
    files[f"{name}.dist-info/WHEEL"] = (
        f"Wheel-Version: 1.0\nGenerator: shoal\nRoot-Is-Purelib: false\nTag: {tag}\n").encode()
    record = ""
    with zipfile.ZipFile(Path(directory) / f"{name}-{tag}.whl", "w", zipfile.ZIP_DEFLATED) as wheel:
        for path, text in files.items():
            wheel.writestr(path, text)
            digest = base64.urlsafe_b64encode(hashlib.sha256(text).digest()).rstrip(b"=").decode()
            record += f"{path},sha256={digest},{len(text)}\n"
        wheel.writestr(f"{name}.dist-info/RECORD", f"{record}{name}.dist-info/RECORD,,\n")
    return f"{name}-{tag}.whl"


def get_requires_for_build_wheel(config_settings: dict[str, Any] | None = None) -> list[str]:
    return [] if shutil.which("patchelf") else ["patchelf"]


get_requires_for_build_editable = get_requires_for_build_wheel


def build_wheel(wheel_directory: str, config_settings: dict[str, Any] | None = None,
                metadata_directory: str | None = None) -> str:
    package = HERE / "shoal"
    files = {f"shoal/{path.name}": path.read_bytes() for path in [*sorted(package.glob("*.py")), package / "py.typed"]}
    with tempfile.TemporaryDirectory() as place:
        _bundle(Path(place))
        for path in sorted(Path(place).rglob("*")):
            if path.is_file():
                files[f"shoal/lib/{path.relative_to(place)}"] = path.read_bytes()
    return _pack(wheel_directory, files)


def build_editable(wheel_directory: str, config_settings: dict[str, Any] | None = None,
                   metadata_directory: str | None = None) -> str:
    """Builds a wheel that points at this source tree, and copies the native libraries into that tree."""
    shutil.rmtree(HERE / "shoal" / "lib", ignore_errors=True)
    _bundle(HERE / "shoal" / "lib")
    return _pack(wheel_directory, {"shoal.pth": f"{HERE}\n".encode()})
