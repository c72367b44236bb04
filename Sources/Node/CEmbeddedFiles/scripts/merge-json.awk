# Merges the lists on standard input into a JSON file. Needs json.awk.
# Inserts text after a bracket, reusing the whitespace that follows the bracket.
function insert(at, text,    rest, blanks) {
    rest = substr(old, at + 1)
    match(rest, /^[ \t\r\n]*/)
    blanks = substr(rest, 1, RLENGTH)
    if (substr(rest, RLENGTH + 1, 1) !~ /[]}]/) text = text "," (blanks == "" ? " " : "")
    old = substr(old, 1, at) blanks text rest
}
FILENAME == "-" { if (/\[.*\]/) wanted[++n] = $0; next }
{ old = old $0 "\n" }
END {
    if (old !~ /^[ \t\r\n]*[{]/) exit 1
    for (; n > 0; n--) {
        match(wanted[n], /"[^"]*"/)
        key = substr(wanted[n], RSTART, RLENGTH)
        # An IPv6 address has brackets too.
        values = wanted[n]; sub(/^[^[]*\[/, "", values); sub(/\],?$/, "", values)
        at = list_of(key)
        if (!at) {
            if (index(old, key)) exit 1
            insert(index(old, "{"), key ": [" values "]")
            continue
        }
        present = substr(old, at, stop - at)
        count = split(values, value, /, /); lacking = ""
        for (i = 1; i <= count; i++)
            if (!index(present, value[i])) lacking = lacking (lacking == "" ? "" : ", ") value[i]
        if (lacking != "") insert(at, lacking)
    }
    printf "%s", old
}
