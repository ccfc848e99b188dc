"""Runs all checks that a release needs, except those that have already passed on these sources.

Needs root and micromamba. A skip that tests/skips does not list is a failure. It goes on after a failure, so run it
again when the causes are mended.
Exit status: 0 all have passed, 1 not, 2 wrong usage.
"""

import argparse
import os
import pathlib
import shlex
import subprocess
import sys
import time
from collections.abc import Sequence

from runner import passes
from runner.inputs import SOURCE, Inputs

# A step with --resume records a pass for each of its tests. Each other step is one pass, which any change to the
# checkout voids. The test `tiers` checks that this list has each run and each test that the manual cites.
STEPS = (
    "tools/lint",
    "tools/test full --resume",
    "tools/test long release --resume --label-regex ^release$",
    "tools/test kernels --all --resume",
    "tools/test quick asan --resume",
    "tools/test quick tsan --resume",
    "tools/test asan --resume -R ^mounts_",
    "tools/test tsan --resume -R ^mounts_",
    "tools/test upgrade",
    "tools/release",  # includes the parts `archive` and `image` of tools/test platforms
    "tools/test platforms boot",
    "tools/test platforms debian13",
    "tools/test platforms arm64",
    "tools/test kubernetes",
)
ATTESTATION = "Passed tools/test release: tree "  # in a tag's message, followed by the hash of the commit's tree


def run(steps: Sequence[str], root: pathlib.Path) -> bool:
    """Runs the steps that lack a pass, and says how each has ended. Returns whether all have passed."""
    began, inputs = time.time(), Inputs({}, root)
    # A filter or seed that is left over in the shell must not weaken the checks.
    for name in [name for name in os.environ if name.startswith(passes.SETTINGS) and name not in passes.HARMLESS]:
        del os.environ[name]
    os.environ[passes.BEGAN] = str(began)
    # Not in build/ itself, whose compiler settings a step may create or change.
    recorded, outcomes = passes.Passes(root / "build/release-checks", inputs), {}
    for step in steps:
        if "--resume" not in step:
            recorded.declare(step, inputs.all, [])
    for step in steps:
        if recorded.has(step):
            outcomes[step] = "passed before"
            continue
        print(f"==== {step}", flush=True)
        status = subprocess.call(shlex.split(step), cwd=root, env={**os.environ, "CI": "1"})
        outcomes[step] = "FAILED" if status else "passed"
        if status == 0:
            recorded.record(step)
    print("\n==== the checks of a release:", *(f"{how + ':':15}{step}" for step, how in outcomes.items()), sep="\n")
    if changed := inputs.changed_since(began, inputs.all):
        print(f"FAILED: {changed[0]} has changed meanwhile, so run the checks again")
    return not changed and "FAILED" not in outcomes.values()


def git(root: pathlib.Path, *arguments: str) -> str:
    done = subprocess.run(["git", "-C", root, *arguments], stdout=subprocess.PIPE, text=True)
    if done.returncode != 0:
        sys.exit(f"'git {' '.join(arguments)}' has failed")
    return done.stdout.strip()


def committed_tree(root: pathlib.Path) -> str:
    if git(root, "status", "--porcelain"):
        sys.exit("A tag vouches only for what is committed. Commit or stash the rest first.")
    return git(root, "rev-parse", "HEAD^{tree}")


def tag(name: str, steps: Sequence[str], root: pathlib.Path) -> bool:
    """Runs the steps, and tags HEAD if all pass."""
    if git(root, "tag", "--list", name):
        sys.exit(f"The tag {name} exists. Raise the version first: see 'Make a release' in CONTRIBUTING.md.")
    tree = committed_tree(root)
    if not run(steps, root):
        return False
    if committed_tree(root) != tree:
        sys.exit("HEAD has changed meanwhile, so run the checks again.")
    git(root, "tag", "--annotate", "--message", f"Shoal {name[1:]}\n\n{ATTESTATION}{tree}", name)
    print(f"==== tagged {name}")
    return True


def is_attested(name: str, root: pathlib.Path) -> bool:
    said = git(root, "for-each-ref", "--format=%(contents)", f"refs/tags/{name}").splitlines()
    return bool(said) and ATTESTATION + git(root, "rev-parse", f"refs/tags/{name}^{{tree}}") in said


def main() -> int:
    parser = argparse.ArgumentParser("tools/test release", None, __doc__, formatter_class=argparse.RawTextHelpFormatter)
    action = parser.add_mutually_exclusive_group()
    action.add_argument("--list", action="store_true", help="name the checks, and run none")
    action.add_argument("--tag", action="store_true", help="if all pass, tag HEAD with the version in CMakeLists.txt")
    action.add_argument("--verify", metavar="TAG", help="only check that --tag has made this tag")
    parser.add_argument("--resume", action="store_true", help="changes nothing: it always resumes")
    options, others = parser.parse_known_args()
    if others:
        parser.error(f"for tests in the preset `release`, run: tools/test full {shlex.join(others)}")
    if options.list:
        print(*STEPS, sep="\n")
        return 0
    if options.verify:
        if not is_attested(options.verify, SOURCE):
            sys.exit(f"{options.verify} is not a tag that 'tools/test release --tag' has made for its commit.")
        return 0
    if os.geteuid() != 0:
        sys.exit("tools/test release needs root, for mounts, namespaces and other users.")
    if options.tag:
        version = subprocess.check_output([SOURCE / "tools/version", "--release"], text=True).strip()
        return 0 if tag(f"v{version}", STEPS, SOURCE) else 1
    return 0 if run(STEPS, SOURCE) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
