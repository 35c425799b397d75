package transfer

import (
	"bytes"
	"encoding/json"
	"hash/maphash"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// This file recognizes a JSON value after a database has reformatted it. An import does that for every row, so
// the package reads a text once and builds no tree: see BenchmarkOf.

// Some databases refuse JSON beyond these limits.
const (
	maxDepth        = 90
	maxExponent     = 308
	maxNumberLength = 1000
)

var seed = maphash.MakeSeed()

// jsonDigest returns a hash that ignores spacing, escapes, the notation of numbers and the order of fields. The hash is valid
// only within this process. ok is false if the text is no JSON, or if a database might refuse it or drop a part of it: a
// repeated field, NUL, invalid Unicode, deep nesting or a huge number.
func jsonDigest(text []byte) (digest uint64, ok bool) {
	p := parser{rest: text}
	digest = p.value(0)
	p.skipSpace()
	return digest, !p.failed && len(p.rest) == 0 && utf8.Valid(text)
}

type parser struct {
	rest   []byte
	failed bool
}

func mix(a, b uint64) uint64 { return maphash.Comparable(seed, [2]uint64{a, b}) }

func (p *parser) require(condition bool) {
	if !condition {
		p.rest, p.failed = nil, true
	}
}

func (p *parser) skipSpace() {
	for len(p.rest) > 0 && (p.rest[0] == ' ' || p.rest[0] == '\n' || p.rest[0] == '\t' || p.rest[0] == '\r') {
		p.rest = p.rest[1:]
	}
}

// take consumes the next byte if it is c.
func (p *parser) take(c byte) bool {
	if len(p.rest) == 0 || p.rest[0] != c {
		return false
	}
	p.rest = p.rest[1:]
	return true
}

// token is take after any white space.
func (p *parser) token(c byte) bool {
	p.skipSpace()
	return p.take(c)
}

func (p *parser) value(depth int) uint64 {
	p.require(depth <= maxDepth)
	switch {
	case p.token('{'):
		return p.object(depth)
	case p.take('['):
		return p.array(depth)
	case len(p.rest) > 0 && p.rest[0] == '"':
		return p.text()
	}
	for _, word := range [...]string{"true", "false", "null"} {
		if rest, ok := bytes.CutPrefix(p.rest, []byte(word)); ok {
			p.rest = rest
			return uint64(word[0])
		}
	}
	return p.number()
}

func (p *parser) object(depth int) uint64 {
	if p.token('}') {
		return '{'
	}
	var sum uint64 // does not depend on the order of the fields
	names := make([]uint64, 0, 16)
	for more := true; more; more = p.token(',') {
		p.skipSpace()
		name := p.text()
		names = append(names, name)
		p.require(p.token(':'))
		sum += mix(name, p.value(depth+1))
	}
	slices.Sort(names)
	p.require(p.token('}') && len(slices.Compact(names)) == len(names))
	return mix('{', sum)
}

func (p *parser) array(depth int) uint64 {
	digest := uint64('[')
	if p.token(']') {
		return digest
	}
	for more := true; more; more = p.token(',') {
		digest = mix(digest, p.value(depth+1))
	}
	p.require(p.token(']'))
	return mix(']', digest)
}

// special has the bytes that do not stand for themselves in a string.
var special = func() (is [256]bool) {
	for c := range is {
		is[c] = c < ' ' || c == '"' || c == '\\'
	}
	return is
}()

func (p *parser) text() uint64 {
	quoted := p.rest
	p.require(p.take('"'))
	escaped := false
	for {
		rest, plain := p.rest, 0
		for plain < len(rest) && !special[rest[plain]] {
			plain++
		}
		p.rest = rest[plain:]
		if !p.take('\\') || len(p.rest) == 0 {
			break
		}
		p.rest, escaped = p.rest[1:], true
	}
	p.require(p.take('"'))
	if p.failed {
		return 0
	}
	quoted = quoted[:len(quoted)-len(p.rest)]
	if !escaped {
		return maphash.Bytes(seed, quoted[1:len(quoted)-1])
	}
	var decoded string
	p.require(json.Unmarshal(quoted, &decoded) == nil)
	// The decoder turns half of a surrogate pair into U+FFFD.
	halfPair := strings.ContainsRune(decoded, utf8.RuneError) && bytes.Contains(bytes.ToLower(quoted), []byte(`\ud`))
	p.require(!halfPair && !strings.ContainsRune(decoded, 0))
	return maphash.String(seed, decoded)
}

// digits consumes at least one digit.
func (p *parser) digits() []byte {
	n := 0
	for n < len(p.rest) && '0' <= p.rest[n] && p.rest[n] <= '9' {
		n++
	}
	digits := p.rest[:n]
	p.rest = p.rest[n:]
	p.require(n > 0 && n <= maxNumberLength)
	return digits
}

// number hashes the sign, the significant digits and the exponent. For example, 120.0 and 1.2e2 are both 0.12e3.
func (p *parser) number() uint64 {
	sign := uint64('+')
	if p.take('-') {
		sign = '-'
	}
	digits := append(make([]byte, 0, 32), p.digits()...)
	p.require(len(digits) < 2 || digits[0] != '0')
	exponent := len(digits)
	if p.take('.') {
		digits = append(digits, p.digits()...)
	}
	if p.take('e') || p.take('E') {
		negative := !p.take('+') && p.take('-')
		n, err := strconv.Atoi(string(p.digits()))
		p.require(err == nil && n <= maxExponent)
		if negative {
			n = -n
		}
		exponent += n
	}
	significant := bytes.TrimLeft(digits, "0")
	if len(significant) == 0 {
		return '0'
	}
	exponent -= len(digits) - len(significant)
	return mix(mix(sign, uint64(exponent)), maphash.Bytes(seed, bytes.TrimRight(significant, "0")))
}
