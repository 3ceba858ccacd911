import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from support import is_clean


@pytest.fixture(autouse=True)
def parent(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """The TMPDIR of a test, with an awkward name. No process and no file may stay in it."""
    folder = tmp_path / "José's files, old"
    folder.mkdir()
    monkeypatch.setenv("TMPDIR", str(folder))
    monkeypatch.setattr(tempfile, "tempdir", None)

    yield folder
    assert is_clean(folder)
