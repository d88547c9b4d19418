"""Runs a command at a terminal, types a secret once the echo is off, and prints what the terminal showed.

Usage: typist.py SECRET COMMAND...
"""

import contextlib
import os
import pty
import select
import signal
import sys
import termios

DEADLINE_SECONDS = 120

child, terminal = pty.fork()
if child == 0:
    os.execv(sys.argv[2], sys.argv[2:])
signal.alarm(DEADLINE_SECONDS)
has_typed = False
# Reading fails once the command has ended.
with contextlib.suppress(OSError):
    while True:
        if select.select([terminal], [], [], 0.05)[0]:
            os.write(1, os.read(terminal, 4096))
        elif not has_typed and not termios.tcgetattr(terminal)[3] & termios.ECHO:
            os.write(terminal, f"{sys.argv[1]}\n".encode())
            has_typed = True
