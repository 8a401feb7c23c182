# shown_commands: what a page tells its readers to type, for the tests that run it. Sourced, not run.

# shown_commands PAGE [HEADING]: the lines of its plain fenced blocks (``` without a language), or of those below that heading alone.
shown_commands() {
    awk -v heading="${2:-}" '
        /^```/ { open = !open; shell = open && $0 == "```"; next }
        !open && /^#+ / { title = $0; sub(/^#+ /, "", title) }
        shell && (heading == "" || title == heading)' "$1"
}
