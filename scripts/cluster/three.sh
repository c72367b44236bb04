# shellcheck shell=bash
# The scenario "three" of measure-cluster.sh: a cluster of three through a crash and a partition.

# upstream_is_unused STEP BYTES: reports a failure unless the upstream has still sent BYTES in total.
upstream_is_unused() {
    until_true "upstream ends its bodies" bodies_ended
    [ "$(sent)" = "$2" ] || report "three: $1 used the upstream: FAILED"
}

# shellcheck disable=SC2154 # new_blob sets blob.
three() {
    local size=5000000 first second
    start_site 3
    new_blob "$size" && first=$blob
    new_blob "$size" && second=$blob
    expect "three: node 1 fetches from the upstream" 1 "$first" yes
    expect "three: node 2 fetches from node 1" 2 "$first" yes
    end_node 1
    expect "three: after the crash of node 1, node 3 fetches from node 2" 3 "$first" yes
    upstream_is_unused "a pull of cached content" "$size"

    run_node 1
    until_true "node 1 returns" all_met
    expect "three: node 1 still has its content" 1 "$first" yes
    sever 3 up 1 2
    expect "three: node 1 fetches while node 3 is cut off" 1 "$second" yes
    expect "three: node 3 serves its own content" 3 "$first" yes
    until_true "node 3 notices the partition" meets 3 0
    mend 3
    until_true "the partition heals" all_met
    expect "three: node 3 fetches what it missed from a peer" 3 "$second" yes
    upstream_is_unused "a pull after the partition" $((2 * size))
}
