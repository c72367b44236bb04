# Prints the comma-separated module patterns that no pattern in $served covers.
{
    count = split(ENVIRON["served"], served, ",")
    for (i = 1; i <= NF; i++) {
        for (j = 1; j <= count && index($i "/", served[j] "/") != 1; j++) continue
        if (j > count && $i != "" && $i != "none") printf "%s%s", (kept++ ? "," : ""), $i
    }
}
