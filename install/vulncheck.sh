#!/bin/bash
# vulncheck.sh EXPLANATIONS PROGRAM...: scans built programs with govulncheck. It fails for a finding
# that the file EXPLANATIONS does not explain, and for an explanation without a finding.
# VULNDB names another database than Go's, such as file:///path.
set -euo pipefail
export LC_ALL=C

[ $# -ge 2 ] || { echo 'usage: vulncheck.sh EXPLANATIONS PROGRAM...' >&2; exit 2; }
file=$1
shift

# Both lists have lines of the form "MODULE ID".
explained=$(sed '/^#/d' "$file" | awk -v RS= -F '\n' '
	{ n = split($1, word, " ") }
	n < 2 || NF < 2 { print "a paragraph needs a module and its ids, and below them a reason: " $1 >"/dev/stderr"; exit 1 }
	{ for (i = 2; i <= n; i++) print word[1], word[i] }' | sort -u)
found=$(for program in "$@"; do
	# With JSON output, govulncheck fails only if it cannot scan.
	govulncheck ${VULNDB:+-db "$VULNDB"} -mode binary -format json "$program" || exit
done | jq -r '.finding // empty | "\(.trace[0].module) \(.osv) (fixed in: \(.fixed_version // "no version"))"' | sort -u)

unexplained=$(awk 'NR == FNR { known[$0]; next } !(($1 " " $2) in known)' <(echo "$explained") <(echo "$found"))
stale=$(comm -23 <(echo "$explained") <(cut -d ' ' -f 1,2 <<<"$found" | sort -u))
[ -z "$unexplained" ] || printf '%s\n' "ERROR: known vulnerabilities. Update the module (for stdlib: Go), or explain them in $file:" "$unexplained" >&2
[ -z "$stale" ] || printf '%s\n' "ERROR: govulncheck does not report these. Remove them from $file:" "$stale" >&2
[ -z "$unexplained$stale" ] || exit 1
echo "govulncheck: $# programs, $(grep -c . <<<"$found" || true) findings, all explained in $file"
