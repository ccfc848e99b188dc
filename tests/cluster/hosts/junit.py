"""Writes a test's failure to a JUnit XML file, so that tools/verdict can rerun a test that failed only on timing."""
import contextlib
import os
import pathlib
from collections.abc import Iterator
from xml.etree import ElementTree


def report_failure(case: str, message: str) -> None:
    if not (results := os.environ.get("SHOAL_RESULTS")):
        return
    suite = ElementTree.Element("testsuite")
    printable = "".join(one if one.isprintable() else " " for one in message)  # XML forbids control characters
    ElementTree.SubElement(ElementTree.SubElement(suite, "testcase", classname="hosts", name=case), "failure",
                           message=printable)
    pathlib.Path(results).mkdir(parents=True, exist_ok=True)
    ElementTree.ElementTree(suite).write(pathlib.Path(results, f"{case}.xml"))


@contextlib.contextmanager
def reported(case: str) -> Iterator[None]:
    try:
        yield
    except Exception as error:
        report_failure(case, f"{type(error).__name__}: {error}")
        raise
