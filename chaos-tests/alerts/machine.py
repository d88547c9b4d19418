"""A site's machine, whose disks stall and whose clock jumps: the driver of src/half_faults/machine.c."""

import os
import struct
from pathlib import Path

from processes import run

SOURCE = Path(__file__).resolve().parent.parent / "src/half_faults/machine.c"
# The places of the fields of `struct control`, and its size.
CLOCK_OFFSET, STALL_MILLIS, PREFIX, CONTROL_BYTES = 0, 8, 24, 24 + 4096
FOR_EVER = 2**64 - 1


def build_library(directory: Path) -> Path:
    run(directory, "cc", "-shared", "-fPIC", "-O2", "-o", "machine.so", str(SOURCE), "-ldl")
    return directory / "machine.so"


class Machine:
    def __init__(self, library: Path, control: Path) -> None:
        control.write_bytes(bytes(CONTROL_BYTES))
        self.control = os.open(control, os.O_WRONLY)
        self.environment = {"LD_PRELOAD": str(library), "WARIFU_MACHINE": str(control)}

    def set_clock(self, offset_seconds: int) -> None:
        os.pwrite(self.control, struct.pack("q", offset_seconds), CLOCK_OFFSET)

    def stall(self, prefix: Path, millis: int) -> None:
        """Holds up each flush of the files whose path begins so. 0 ends the stall."""
        os.pwrite(self.control, bytes(prefix.resolve()) + b"\0", PREFIX)
        os.pwrite(self.control, struct.pack("Q", millis), STALL_MILLIS)
