# Prints the path in a file proxy of each module pattern, up to its first element that is not a plain name.
{
    path = ""
    count = split($0, element, "/")
    for (i = 1; i <= count && element[i] ~ /^[A-Za-z0-9_~-][A-Za-z0-9._~+-]*$/; i++) path = path "/" element[i]
    gsub(/[A-Z]/, "!&", path)
    if (NF) print tolower(path)
}
