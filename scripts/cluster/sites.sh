# Two sites joined by a thin line; sourced by measure-cluster.sh. Node 1 stands with upstream at the head office, the others
# at a shop.

# start_sites NODES RATE DELAY: NODES of them at the shop.
start_sites() {
    local number
    # Seconds until half of a blob is over.
    half=$(awk "BEGIN { print $size * 4 / $2 + 2 * $3 / 1000 }")
    line_rate=$2 line_delay=$3 roles=([1]="--zone office --role resolver")
    for number in $(seq 2 $(($1 + 1))); do roles[$number]="--zone shop"; done
    # These scenarios count the bytes from the head office, so the upstream must not replace it.
    zone_order='["office", "shop"]' start_site $(($1 + 1))
    shop=($(seq 2 $(($1 + 1))))
    line_rate=""
}

# over WHAT LIMIT BLOBS NODE...: all of these pull at once; at most LIMIT hundredths of $size may cross the line for each blob,
# and 2,000 bytes a second besides, for what members say to each other.
over() {
    local what=$1 limit=$2 number one before talk bad="" words="" bytes wanted pulls=()
    read -ra wanted <<<"$3"
    shift 3
    before=$(crossed)
    start=$(now)
    for number in "$@"; do
        for one in "${wanted[@]}"; do
            pull "$number" "$one" >"$work/pull$number-$one" &
            pulls[number]+=" $!"
        done
    done
    [ -z "${meanwhile:-}" ] || $meanwhile
    for number in "$@"; do
        [ -z "${victim:-}" ] || [ "$number" != "$victim" ] || continue
        # shellcheck disable=SC2086
        wait ${pulls[number]} || true
        words+=" $(for one in "${wanted[@]}"; do cat "$work/pull$number-$one"; done | sort -n | tail -n 1)"
        ! grep -q failed "$work/pull$number"-* || bad=" FAILED: a pull"
    done
    bytes=$(($(crossed) - before))
    talk=$((($(now) - start) / 1000000 * 2))
    rm -f "$work"/pull[0-9]*-*
    [ -n "$unlimited" ] || [ $(((bytes - talk) * 100)) -le $((size * ${#wanted[@]} * limit)) ] || bad+=" FAILED: too much crossed the line"
    report "$scenario: $what: done after$words s; $bytes bytes crossed the line for $((size * ${#wanted[@]}))$bad"
}

# fetching: the node of the shop that has got most from outside of it.
fetching() {
    local number
    for number in "${shop[@]}"; do
        echo "$(inside "$number" ss -tniO state established "( dst $(address_of 1) or dst $(address_of up) )" |
            grep -o 'bytes_received:[0-9]*' | awk -F : '{ sum += $2 } END { print sum + 0 }') $number"
    done | sort -n | tail -n 1 | cut -d ' ' -f 2
}

kill_fetching() {
    sleep "$1"
    victim=$(fetching)
    end_node "$victim"
}

# cut_for WAIT SECONDS [TIMES]: the line is cut after WAIT seconds, for so many; again and again, each time after as long.
cut_for() {
    local time
    for time in $(seq "${3:-1}"); do
        sleep "$1"
        cut_line
        sleep "$2"
        mend_line
    done
}

# upstream_away WAIT SECONDS: nobody reaches upstream, while the sites reach each other.
upstream_away() {
    sleep "$1"
    ip -n "$net-br" link set p-up down
    sleep "$2"
    ip -n "$net-br" link set p-up up
}

# restart_office SECONDS: the head office's node is killed then, and starts again a second later.
restart_office() {
    sleep "$1"
    end_node 1
    sleep 1
    run_node 1
}

# held_layers COUNT BYTES: so many blobs that the head office holds, with their names in $layers.
held_layers() {
    local number
    layers=""
    for number in $(seq "$1"); do
        new_blob "$2"
        layers+=" $blob"
        expect "$scenario: the head office fetches layer $number" 1 "$blob" yes
    done
}

# sites: what crosses the line when a shop pulls what the head office holds, what upstream has, and what a neighbour holds.
sites() {
    local held
    new_blob "$size" && held=$blob
    expect "$scenario: the head office fetches it" 1 "$held" yes
    over "${#shop[@]} nodes pull what the head office holds" 110 "$held" "${shop[@]}"
    new_blob "$size"
    over "one pulls what nobody holds" 110 "$blob" "${shop[0]}"
    over "the others pull what their neighbour holds" 1 "$blob" "${shop[@]:1}"
    new_blob "$size"
    over "${#shop[@]} pull what nobody holds" 110 "$blob" "${shop[@]}"
    new_blob "$size" && held=$blob
    expect "$scenario: the head office fetches another" 1 "$held" yes
    meanwhile="cut_for $half 4" over "the line is cut for 4 s in the middle" 120 "$held" "${shop[@]}"
    held_layers 6 $((size / 4))
    size=$((size / 4)) over "${#shop[@]} nodes pull an image of six layers" 115 "$layers" "${shop[@]}"
    new_blob "$size" && held=$blob
    expect "$scenario: the head office fetches one more" 1 "$held" yes
    # Until the shop has heard of it, and takes it from there. What is under way then is lost, and nothing that has come.
    sleep 2
    meanwhile="restart_office $half" over "the head office restarts in the middle" 120 "$held" "${shop[@]}"
    until_true "the nodes meet again" all_met
    new_blob "$size" && held=$blob
    expect "$scenario: the head office fetches a third" 1 "$held" yes
    victim="" meanwhile="kill_fetching $half" over "the fetching node is killed half-way" 150 "$held" "${shop[@]}"
}

# listed BLOB: all of the shop have a manifest that lists it, as clients ask for that first.
listed() {
    local number manifest parts='"mediaType":"application/vnd.oci.image.layer.v1.tar","size":'
    parts="{$parts$(stat -c %s "$work/blobs/$1"),\"digest\":\"sha256:$1\"}"
    echo "{\"schemaVersion\":2,\"mediaType\":\"application/vnd.oci.image.manifest.v1+json\",\"config\":$parts,\"layers\":[$parts]}" >"$work/manifest"
    manifest=$(sha256sum "$work/manifest" | cut -d ' ' -f 1)
    mv "$work/manifest" "$work/blobs/$manifest"
    for number in "${shop[@]}"; do
        inside "$number" curl --silent --fail --max-time 20 --output /dev/null \
            "http://$(address_of "$number"):4890/v2/registry.test/app/manifests/sha256:$manifest" ||
            report "$scenario: a manifest: FAILED"
    done
}

# outages: the line breaks for longer than clients would retry by themselves. No pull may fail, and what has crossed the line
# does not cross it again.
outages() {
    local held seconds patience=400
    for seconds in 45 120; do
        new_blob "$size" && held=$blob
        expect "$scenario: the head office fetches it" 1 "$held" yes
        meanwhile="cut_for $half $seconds" over "the line is cut for $seconds s in the middle" 110 "$held" "${shop[@]}"
    done
    new_blob "$size" && held=$blob
    expect "$scenario: the head office fetches it" 1 "$held" yes
    listed "$held"
    cut_line
    meanwhile="cut_for 0 45" over "the line is cut for 45 s before the first byte" 110 "$held" "${shop[@]}"
    new_blob "$size"
    listed "$blob"
    meanwhile="cut_for 0.2 45" over "the line is cut for 45 s while upstream is asked" 110 "$blob" "${shop[@]}"
    new_blob "$size"
    meanwhile="upstream_away $half 45" over "upstream is away for 45 s in the middle" 110 "$blob" "${shop[@]}"
    held_layers 6 $((size / 2))
    size=$((size / 2)) meanwhile="cut_for 3 20 3" over "the line goes for 20 s after every 3 s, with six layers" 120 "$layers" "${shop[@]}"
}
