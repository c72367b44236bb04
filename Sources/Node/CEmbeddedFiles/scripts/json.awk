# Searches the JSON document in the variable "old".
# Returns the start offset of the list under a top-level key, or 0 if absent. Sets "stop" to its end.
function list_of(key,    i, c, depth, start, last, at) {
    for (i = 1; i <= length(old); i++) {
        c = substr(old, i, 1)
        if (c == "\"") {
            start = i
            while (++i <= length(old) && (c = substr(old, i, 1)) != "\"") if (c == "\\") i++
            if (depth == 1) last = substr(old, start, i - start + 1)
        } else if (c == "{" || c == "[") {
            if (c == "[" && depth == 1 && last == key) at = i
            depth++
        } else if ((c == "}" || c == "]") && --depth == 1 && at) {
            stop = i
            return at
        }
    }
    return 0
}
