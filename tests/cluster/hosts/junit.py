"""Tells tools/verdict why a program of this folder has failed, so that it can repeat one that was only slow."""
import contextlib
import os
import pathlib
from collections.abc import Iterator
from xml.etree import ElementTree


def report_failure(case: str, message: str) -> None:
    if not (results := os.environ.get("SHOAL_RESULTS")):
        return
    suite = ElementTree.Element("testsuite")
    printable = "".join(one if one.isprintable() else " " for one in message)  # XML has no control characters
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
