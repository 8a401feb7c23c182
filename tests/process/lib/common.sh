# Shared code of the shell tests. Source it before the test changes its working directory.

repo_root=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../../..")

# A test may change these after sourcing this file.
fail_exits=no  # yes: the first failure ends the test
fail_fd=1      # 2: report failures on stderr, for tests that capture or redirect stdout

# Prints context for a failure, such as the end of a log. A test may redefine it.
failure_details() { :; }

# fail MESSAGE: reports a failure and sets status to 1. The test ends with `exit $status`.
fail() {
    {
        echo "FAILED: $1"
        failure_details
    } >&"$fail_fd"
    [ "$fail_exits" = no ] || exit 1
    status=1
}

# skip REASON: ends the test with the SKIP_RETURN_CODE that its registration must name.
skip() {
    echo "SKIPPED: $1"
    exit 77
}

# wait_until SECONDS COMMAND...: repeats COMMAND until it succeeds. Returns 1 on timeout.
wait_until() {
    local deadline=$((SECONDS + $1))
    shift
    until "$@"; do
        [ "$SECONDS" -lt "$deadline" ] || return 1
        sleep 0.05
    done
}

# Sets work to a new temporary directory, which is removed at exit.
make_work_dir() {
    work=$(mktemp -d) || exit 3
    exit_commands=:
    trap 'eval "$exit_commands"; rm -rf "$work"' EXIT
}

# at_exit COMMANDS: runs COMMANDS at exit, after earlier ones and before the directory of make_work_dir is removed.
at_exit() { exit_commands+="; $1"; }

# Like make_work_dir, and loads tools/round.sh, which starts brokers (start_broker, up). They are stopped at exit.
make_broker_work_dir() {
    make_work_dir
    # shellcheck source=../../../tools/round.sh
    . "$repo_root/tools/round.sh"
    at_exit stop_all
}

# start_broker returns when the port is bound, which is before recovery. This also waits until the broker serves, because a command
# that has to wait a second says so on stderr.
start_ready_broker() {
    start_broker && "$bin/mortarmq" --addr "$addr" topics list >/dev/null 2>>"$work/broker.out"
}
