"""Compiles rules into a seccomp filter, and installs it in this process."""

import ctypes
import os
import struct
import sys
from errno import EINVAL

# Classic BPF instructions, and seccomp actions.
LOAD, EQUALS, EXCEEDS, HAS_BITS, RETURN = 0x20, 0x15, 0x25, 0x45, 0x06
ALLOW, FAIL, KILL = 0x7FFF0000, 0x00050000, 0x80000000
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, SECCOMP_MODE_FILTER = 22, 38, 2

# An offset in `struct seccomp_data`, a comparison, and its operand.
Condition = tuple[int, int, int]
Rule = tuple[list[Condition], int]


def call(number: int) -> Condition:
    return 0, EQUALS, number


def argument(index: int, comparison: int, value: int) -> Condition:
    return 16 + 8 * index, comparison, value


def reject(number: int, index: int, comparison: int, value: int, errno: int = EINVAL) -> Rule:
    return [call(number), argument(index, comparison, value)], FAIL | errno


def compile_filter(rules: list[Rule]) -> list[bytes]:
    """Returns a program that takes the action of the first rule whose conditions all hold."""
    code = []
    for conditions, action in [*rules, ([], ALLOW)]:
        for position, (offset, comparison, value) in enumerate(conditions):
            rest_of_rule = 2 * (len(conditions) - position) - 1
            code += [(LOAD, 0, 0, offset), (comparison, 0, rest_of_rule, value)]
        code.append((RETURN, 0, 0, action))
    return [struct.pack("HBBI", *instruction) for instruction in code]


def install(rules: list[Rule]) -> None:
    code = compile_filter(rules)
    instructions = ctypes.create_string_buffer(b"".join(code))
    header = struct.pack("HP", len(code), ctypes.addressof(instructions))
    program = ctypes.create_string_buffer(header)

    libc = ctypes.CDLL(None, use_errno=True)
    libc.prctl.argtypes = [ctypes.c_int] + [ctypes.c_ulong] * 4
    if libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or libc.prctl(
        PR_SET_SECCOMP, SECCOMP_MODE_FILTER, ctypes.addressof(program), 0, 0
    ):
        sys.exit(f"failed to install the filter: {os.strerror(ctypes.get_errno())}")
