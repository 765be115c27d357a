"""Types of command-line arguments."""

import argparse
import os
import pathlib


def program(text: str) -> pathlib.Path:
    if not os.path.isfile(text) or not os.access(text, os.X_OK):
        raise argparse.ArgumentTypeError(f"{text} is no program: give the path of an executable file")
    return pathlib.Path(text).absolute()


def positive(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"'{text}' is no whole number above 0")
    return int(text)
