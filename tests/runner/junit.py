"""Reads the JUnit files that GoogleTest, pytest and Maven write."""

import pathlib
import re
from collections.abc import Iterable
from xml.etree import ElementTree

Case = ElementTree.Element


def cases_in(files: Iterable[pathlib.Path]) -> list[Case]:
    return [case for file in sorted(files) for case in ElementTree.parse(file).iter("testcase")]


def message(element: ElementTree.Element) -> str:
    """Returns a JUnit element's message on one line, without the FILE:LINE that GoogleTest puts first."""
    return " ".join(re.sub(r"^\S+:\d+\s", "", element.get("message") or element.text or "").split())


def name_of(case: Case) -> str:
    return f"{case.get('classname')}.{case.get('name')}"


def failures(case: Case) -> list[str]:
    return [message(one) for one in case.findall("failure") + case.findall("error")]


def skips(case: Case) -> list[str]:
    return [message(one) for one in case.findall("skipped")]
