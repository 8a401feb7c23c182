"""The fixture `mortarmq_broker`. pytest loads this module when the package is installed.

It is outside the package, and imports it late, because an application's own mortarmq.py may take that name.
"""

from __future__ import annotations  # for a pytest that evaluates them, since Server is not imported

import importlib.util
import sys
import warnings
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING, cast

import pytest

if TYPE_CHECKING:
    from mortarmq.testing import Server

_PACKAGE_ALIAS = "_installed_mortarmq"


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.getgroup("mortarmq").addoption("--mortarmq-seed", type=int, metavar="N", help="the seed of every faulty cluster's fault plan")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "mortarmq(faults=False, **settings): configures the fixture mortarmq_broker")


@pytest.fixture
def mortarmq_broker(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """An empty broker for this test. With @pytest.mark.mortarmq(faults=True), a simulated cluster that suffers faults."""
    server = _start_server(request, tmp_path_factory)
    yield server
    server.close()
    # pytest shows these sections only for tests that failed.
    request.node.add_report_section("teardown", "mortarmq", server.report)
    if isinstance(server, _import_testing().FaultyCluster) and not server.injected_faults:
        warnings.warn(f"no fault struck with seed {server.seed}: keep the test busy while is_injecting_faults(), or raise faults_for",
                      stacklevel=1)


def _import_testing() -> ModuleType:
    try:
        return importlib.import_module("mortarmq.testing")
    except ModuleNotFoundError:
        if _PACKAGE_ALIAS not in sys.modules:
            spec = importlib.util.spec_from_file_location(_PACKAGE_ALIAS, Path(__file__).with_name("mortarmq") / "__init__.py")
            if spec is None or spec.loader is None:
                raise
            sys.modules[_PACKAGE_ALIAS] = package = importlib.util.module_from_spec(spec)
            spec.loader.exec_module(package)
        return importlib.import_module(f"{_PACKAGE_ALIAS}.testing")


def _start_server(request: pytest.FixtureRequest, directories: pytest.TempPathFactory) -> Server:
    testing = _import_testing()
    options = {}
    # A test's marker overrides those of its class and module.
    for marker in reversed(list(request.node.iter_markers("mortarmq"))):
        if marker.args:
            raise TypeError("pytest.mark.mortarmq takes only keyword arguments, such as faults=True")
        options.update(marker.kwargs)
    faults = options.pop("faults", False)
    if not faults:
        return cast("Server", testing.Broker(**options))
    if (seed := request.config.getoption("--mortarmq-seed")) is not None:
        options["seed"] = seed
    options.setdefault("timeline", directories.mktemp("mortarmq") / "timeline.html")
    cluster = testing.FaultyCluster(testing.DEFAULT_FAULTS if faults is True else faults, **options)
    request.node.add_report_section("setup", "mortarmq", f"--mortarmq-seed={cluster.seed} repeats the fault plan, but not the clients' timing\n"
                                                         f"timeline: {options['timeline']}")
    return cast("Server", cluster)
