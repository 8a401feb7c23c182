#!/bin/bash
# Runs a test in a network namespace of its own, so that no other test or program can take its ports while one of its
# brokers is down. Without the privilege for that, the test shares the network of the machine.
# usage: own_network.sh COMMAND [ARGUMENT...]
if unshare --net ip link set lo up 2>/dev/null; then
    exec unshare --net sh -c 'ip link set lo up && exec "$@"' sh "$@"
fi
exec "$@"
