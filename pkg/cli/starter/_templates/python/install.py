"""Installs requirements.txt into the virtual environment .venv. dapr.yaml runs it before the apps."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

OLDEST_PYTHON = (3, 15)
PROGRAMS = Path(".venv", "Scripts" if os.name == "nt" else "bin")


def run(*command: str | Path) -> None:
    if code := subprocess.call(command):
        sys.exit(code)


if not shutil.which("pip", path=PROGRAMS):
    if sys.version_info < OLDEST_PYTHON:
        sys.exit(f"{sys.executable} is too old: name Python 3.15 or later in dapr.yaml")
    print("Installing requirements.txt into .venv", flush=True)
    run(sys.executable, "-m", "venv", ".venv")
run(PROGRAMS / "python", "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "-r", "requirements.txt")
