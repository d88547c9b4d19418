#!/usr/bin/env python3
"""Usage: failed_tests.py JUNIT COMMAND. Prints each failed test, its logs, and the command that runs it alone."""

import re
import sys
from xml.etree import ElementTree


def main(report: str, command: str) -> None:
    for case in ElementTree.parse(report).iter("testcase"):
        if not any(child.tag in ("failure", "error") for child in case):
            continue
        print(f"\nFAILED: {case.get('classname')} {case.get('name')}")
        for directory in re.findall(r"^The logs are kept in (.+)$", case.findtext("system-err", ""), re.MULTILINE):
            print(f"  logs: {directory}")
        print(f"  run it alone: {command} --exact {case.get('name')}")


if __name__ == "__main__":
    main(*sys.argv[1:])
