#!/bin/bash
# workflows: the files of .github are YAML, ask for no more than they need, and call what is in the tree.
set -euo pipefail
. "$(dirname "$0")/../lib/common.sh"

usage() {
    echo "usage: workflows.sh SOURCE_TREE"
    echo "Exit 1 when a workflow is wrong, 77 without Debian's python3-yaml."
}
[ "${1:-}" = --help ] && { usage; exit 0; }
[ $# -eq 1 ] && [ -d "$1/.github/workflows" ] || { usage >&2; exit 2; }
cd "$1"
/usr/bin/python3 -c 'import yaml' 2>/dev/null || skip "no python3-yaml"
steps=$(tools/nightly --list | tr '\n' ' ')
STEPS=$steps exec /usr/bin/python3 - <<'PY'
import glob, os, re, subprocess, sys, yaml

wrong = []
def check(ok, where, what):
    if not ok:
        wrong.append(f"{where}: {what}")

def check_steps(where, steps):
    for step in steps:
        uses, run = step.get("uses", ""), step.get("run", "")
        if uses.startswith("./"):
            check(os.path.exists(uses + "/action.yml"), where, f"{uses} is not in the tree")
        elif uses:
            check(re.fullmatch(r"(actions/[\w-]+|mamba-org/setup-micromamba)@v\d+", uses), where, f"{uses} is not pinned by its major version")
        # What others may write must not become a part of a script.
        check("${{" not in run, where, f"an expression in a script: hand it over in env: {run!r}")
        shell = subprocess.run(["bash", "-n"], input=run, text=True, capture_output=True)
        check(shell.returncode == 0, where, shell.stderr)
        for tool in re.findall(r"\btools/[a-z0-9-]+", run):
            check(os.access(tool, os.X_OK), where, f"{tool} is not in the tree")

for path in sorted(glob.glob(".github/workflows/*.yml")):
    with open(path) as file:
        flow = yaml.safe_load(file)
    check(flow.get("permissions") == {"contents": "read"}, path, "permissions are not contents: read")
    check("concurrency" in flow, path, "no concurrency group")
    for name, job in flow["jobs"].items():
        where = f"{path}: {name}"
        check("timeout-minutes" in job, where, "no timeout-minutes")
        check_steps(where, job["steps"])
        if any("tools/nightly" in step.get("run", "") for step in job["steps"]):
            asked = job["strategy"]["matrix"]["step"]
            for step in asked:
                check(step in os.environ["STEPS"].split(), where, f"tools/nightly has no step {step}")
            # What tools/deps alone does not install: clang, which is compared with gcc, and Mosquitto.
            packages = " ".join(step.get("with", {}).get("packages", "") for step in job["steps"])
            for step, option in ("determinism", "--all"), ("fuzz", "--all"), ("mqttbridge", "--test"):
                check(step not in asked or f"'{step}' && '{option}'" in packages, where, f"{step} runs without tools/deps {option}")
for path in glob.glob(".github/actions/*/action.yml"):
    with open(path) as file:
        check_steps(path, yaml.safe_load(file)["runs"]["steps"])
print("\n".join(wrong))
sys.exit(1 if wrong else 0)
PY
