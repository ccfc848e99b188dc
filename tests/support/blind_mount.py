"""A mount in a pid namespace of its own, for which all of a test's threads have the id 0. Only root can make one."""

import os
import pathlib
import subprocess

from support.user_site import UserSite
from support.wait import await_that


def blind_mount(site: UserSite, *flags: str) -> pathlib.Path:
    """Returns the mount point. The mount ends with the site."""
    site.mounts += 1
    shared = site.top / f"container-{site.mounts}"
    (at := shared / "mount").mkdir(parents=True)
    subprocess.run(["mount", "--bind", "--make-shared", shared, shared], check=True)
    site.callback(subprocess.run, ["umount", "--lazy", str(shared)])
    container = ["unshare", "--pid", "--kill-child", "--mount-proc", "--propagation=unchanged"]
    options = f"nosharecache,log={site.folder}/log/{shared.name}.log"
    mount = [str(site.programs / "shoal"), "mount", str(at), "-f", "-o", options, "--key", str(site.key_file()), *flags]
    process = site.enter_context(subprocess.Popen([*container, *mount], env=site.environment))
    site.callback(process.kill)
    await_that("the mount appears", lambda: os.path.ismount(at))
    return pathlib.Path(at)
