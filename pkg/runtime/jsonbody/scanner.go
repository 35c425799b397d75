package jsonbody

import (
	"bytes"
	"encoding/json"
)

// scanner finds the keys in valid JSON without allocating. BenchmarkSave compares it with json.Decoder, whose tokens
// cost more than decoding does.
type scanner struct {
	text []byte
	at   int
}

// peek skips white space, commas and colons, and returns the first byte of the next token, or 0 at the end.
func (s *scanner) peek() byte {
	for ; s.at < len(s.text); s.at++ {
		if c := s.text[s.at]; c > ' ' && c != ',' && c != ':' {
			return c
		}
	}
	return 0
}

// more reports whether the current object or array has another element. If not, it leaves that.
func (s *scanner) more() bool {
	c := s.peek()
	if c == '}' || c == ']' {
		s.at++
		return false
	}
	return c != 0
}

// skip passes the next value, and returns its JSON.
func (s *scanner) skip() []byte {
	s.peek()
	start := s.at
	for depth := 0; s.at < len(s.text); {
		c := s.text[s.at]
		s.at++
		switch c {
		case '"':
			s.endString()
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		default:
			if depth == 0 {
				s.endLiteral()
			}
		}
		if depth <= 0 {
			break
		}
	}
	return s.text[start:s.at]
}

func (s *scanner) endString() {
	for {
		n := bytes.IndexByte(s.text[s.at:], '"')
		if n < 0 {
			s.at = len(s.text)
			return
		}
		s.at += n + 1
		backslashes := 0
		for s.text[s.at-2-backslashes] == '\\' { // the opening quote ends this
			backslashes++
		}
		if backslashes%2 == 0 {
			return
		}
	}
}

func (s *scanner) endLiteral() {
	for ; s.at < len(s.text); s.at++ {
		if c := s.text[s.at]; c <= ' ' || c == ',' || c == '}' || c == ']' {
			return
		}
	}
}

// unquoted passes the next value, which is a string, and returns its text.
func (s *scanner) unquoted() []byte {
	quoted := s.skip()
	if len(quoted) >= 2 && bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1]
	}
	var text string
	_ = json.Unmarshal(quoted, &text) // a decoder has accepted it
	return []byte(text)
}

// isEmpty reports whether a value is null, or an empty string, array or object.
func isEmpty(value []byte) bool {
	if isCompound(value) {
		inner := scanner{text: value, at: 1}
		return !inner.more()
	}
	return string(value) == "null" || string(value) == `""`
}

func isCompound(value []byte) bool { return len(value) > 0 && (value[0] == '{' || value[0] == '[') }
