"""A mount whose requests a test can count."""

import collections
import re
import urllib.request

from support.cluster_site import Site
from support.dev_cluster import free_address


class CountedMount:
    """A new mount with the mount `options`, with nothing cached, and access to its metrics."""

    def __init__(self, site: Site, *options: str, left_out: str = "", source: str = "") -> None:
        self.address = free_address()
        words = ",".join((f"http={self.address}", *options))
        self.top = site.new_mount("-o", words, source=source, SHOAL_TEST_LEAVE_OUT=left_out)

    def metrics(self) -> str:
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(f"http://{self.address}/metrics") as page:
            return str(page.read().decode())

    def requests(self) -> collections.Counter[str]:
        """Returns the number of FUSE requests that the kernel has sent to the mount, by operation."""
        found = re.findall(r'^shoal_mount_request_seconds_count\{op="(\w+)"\} (\d+)$', self.metrics(), re.M)
        return collections.Counter({request: int(count) for request, count in found})
