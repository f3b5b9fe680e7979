# Rewords everything that picored and its scripts say to people: each line of text, and each sentence in a line of JSON.
# "web is down: 3/3 failed" becomes "~WEB_IS_DOWN__3_3_FAILED".

function reword(text) {
    gsub(/[^A-Za-z0-9.]/, "_", text)
    return "~" toupper(text)
}

# The reply to `history` has spaces, but only in data.
/^\{.*"spans":"/ { print; next }

!/^\{"/ { print reword($0) }

/^\{"/ {
    gsub(/\\./, "_")
    count = split($0, part, "\"")
    for (i = 1; i <= count; i++) {
        # These fields are for people even if they have only one word.
        is_text = part[i - 1] == ":" && part[i - 2] ~ /^(why|witness|message|summary|text)$/
        printf "%s%s", (is_text || part[i] ~ / / ? reword(part[i]) : part[i]), (i < count ? "\"" : "\n")
    }
}
