# Prints the lines of an environment file of go. GOPROXY loses the proxies whose hosts are among the words of $hosts.
/^GOPROXY=/ {
    rest = substr($0, 9)
    kept = ""
    while (rest != "") {
        size = match(rest, /[,|]/) ? RSTART : length(rest)
        entry = substr(rest, 1, size)
        rest = substr(rest, size + 1)
        host = tolower(entry)
        sub(/^ *([a-z]+:\/\/)?([^\/]*@)?/, "", host)
        sub(/[ :\/,|].*/, "", host)
        if (!index(" " ENVIRON["hosts"] " ", " " host " ")) kept = kept entry
    }
    sub(/[,|]$/, "", kept)
    $0 = "GOPROXY=" kept
}
{ print }
