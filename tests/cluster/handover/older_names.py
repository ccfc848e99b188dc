"""Tests upgrading a mount that an older release started. SHOAL_OLD_BIN is the directory of that release's programs.
`tools/test upgrade` runs this file."""

import os
import pathlib
import unittest

from support.user_site import UserSite, home
from support.users import ANN

OLD = pathlib.Path(os.environ["SHOAL_OLD_BIN"]).resolve()


class OlderNames(unittest.TestCase):
    def test_names_with_the_older_timeout_are_waited_out(self) -> None:
        """Release 0.5.0 lets the kernel cache names for 15 s, and they can't be invalidated while a call holds their
        directory's lock. So the new worker must wait out that time before another mount may create such a name."""
        site = self.enterContext(UserSite())
        relay = site.relay()
        a, b = site.new_mount("--meta", relay.address, programs=OLD), site.new_mount()
        site.do(ANN, f"mkdir {home(b)}/shared")
        looker, holder, rival = (site.program(home(mount) / "shared") for mount in (a, a, b))
        look = "value = os.path.exists('new')"
        self.assertEqual(looker.run(look), "False")
        site.run("mount", "--upgrade", a)
        with relay.cut():
            holder.begin("os.mkdir('other')")
            holder.await_blocked()
            rival.begin("os.mkdir('new')")
            rival.await_blocked()
        self.assertEqual(rival.answer(), "ok")
        self.assertEqual(looker.run(look), "True")
        self.assertEqual(holder.answer(), "ok")
