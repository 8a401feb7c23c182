# mosquitto: a Mosquitto of a test's own, sourced. Needs $work; sets $mqtt_port. Its messages outlive a restart.
mqtt_port=$((20000 + RANDOM % 10000))
mosquitto_pid=

# write_mosquitto_config [LINE...]: further lines go to its file.
write_mosquitto_config() {
    mkdir -p "$work/mosquitto"
    {
        printf 'persistence true\npersistence_location %s/\nautosave_interval 1\n' "$work/mosquitto"
        # The defaults drop what an absent subscriber does not take in time.
        printf 'max_queued_messages 0\nmax_inflight_messages 100\n'
        [ "$(id -u)" -ne 0 ] || echo 'user root'
        printf 'listener %d 127.0.0.1\n' "$mqtt_port"
        [ $# -gt 0 ] || echo 'allow_anonymous true'
        [ $# -eq 0 ] || printf '%s\n' "$@"
    } >"$work/mosquitto.conf"
}

start_mosquitto() {
    PATH=$PATH:/usr/sbin mosquitto -c "$work/mosquitto.conf" >>"$work/mosquitto.log" 2>&1 &
    mosquitto_pid=$!
    local i
    for i in $(seq 200); do
        (exec 3<>"/dev/tcp/127.0.0.1/$mqtt_port") 2>/dev/null && return 0
        kill -0 "$mosquitto_pid" 2>/dev/null || break
        sleep 0.05
    done
    echo "mosquitto does not start:"
    tail -n 5 "$work/mosquitto.log"
    return 1
}

stop_mosquitto() {
    [ -n "$mosquitto_pid" ] || return 0
    kill "$mosquitto_pid" 2>/dev/null
    wait "$mosquitto_pid" 2>/dev/null
    mosquitto_pid=
}
