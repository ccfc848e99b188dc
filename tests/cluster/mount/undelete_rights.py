"""`shoal undelete --to` lets a user move nothing that rename(2) would not let the user move."""

import unittest

from support.environment import needs_root
from support.user_site import KEYS, PUBLIC, UserSite, home
from support.users import ANN, BOB


@needs_root
class UndeleteRights(unittest.TestCase):
    def test_a_private_directory_stays_with_its_owner(self) -> None:
        site = self.enterContext(UserSite())
        for key in KEYS:
            mount = site.new_mount("--key", site.key_file(key))
            site.run("trash", "on", f"shoal:/{PUBLIC}")
            private, taken = mount / PUBLIC / key, home(mount, BOB) / key
            with self.subTest(key):
                site.do(ANN, f"mkdir -m 700 {private}; echo secret > {private}/diary; sync {private}/diary")
                self.assertIn("Permission denied", site.shell(BOB, f"mv {private} {taken}").stdout)
                site.do(ANN, f"rm -r {private}")
                refused = site.shell(BOB, f"shoal undelete {private} --to {taken}")
                self.assertNotEqual(refused.returncode, 0, refused.stdout)
                site.do(BOB, f"test ! -e {taken}")
                site.do(ANN, f"shoal undelete {private} --to {home(mount, ANN) / key}")
                self.assertEqual(site.do(ANN, f"cat {home(mount, ANN) / key}/diary"), "secret\n")
