// Package operands reorders machine code, so that it compresses better. A function that is in
// several programs differs only in the addresses of what it calls and reads. Split moves these
// operands out of the instructions, and makes them absolute, as the filter BCJ2 of 7-Zip does.
// That saves a fifth of the payload, without which a release exceeds its limit.
//
// The code is split in blocks that keep their size. In each, the instructions grow from the front
// and the operands from the back. Any bytes come back unchanged, also those that are no code.
package operands

import (
	"encoding/binary"
	"io"
)

const blockSize = 4 << 20

// Split reorders the code for amd64 or arm64 in place.
func Split(code []byte, arm bool) {
	split := splitAMD64
	if arm {
		split = splitARM64
	}
	out := make([]byte, min(blockSize, len(code)))
	for at := 0; at < len(code); at += blockSize {
		block := code[at:min(at+blockSize, len(code))]
		split(out[:len(block)], block, uint32(at))
		copy(block, out)
	}
}

// Join returns the original of the next size bytes of r, which Split has reordered.
func Join(r io.Reader, size int64, arm bool) io.Reader {
	j := &joiner{r: r, left: size, join: joinAMD64, in: make([]byte, min(blockSize, size)), out: make([]byte, min(blockSize, size))}
	if arm {
		j.join = joinARM64
	}
	return j
}

type joiner struct {
	r               io.Reader
	join            func(code, in []byte, at uint32)
	at              uint32
	left            int64
	in, out, unread []byte
}

func (j *joiner) Read(p []byte) (int, error) {
	if len(j.unread) == 0 {
		if j.left == 0 {
			return 0, io.EOF
		}
		n := min(blockSize, j.left)
		if _, err := io.ReadFull(j.r, j.in[:n]); err != nil {
			return 0, err
		}
		j.unread = j.out[:n]
		j.join(j.unread, j.in[:n], j.at)
		j.at, j.left = j.at+blockSize, j.left-n
	}
	n := copy(p, j.unread)
	j.unread = j.unread[n:]
	return n, nil
}

// startsAddress reports whether code[i:] is probably the operand of a CALL, or of an
// instruction that addresses relative to RIP: one for 64 bits, a CMP with a constant, or a MOVUPS.
// It reads only the bytes before i.
func startsAddress(code []byte, i int) bool {
	if last := code[i-1]; last != 0xe8 {
		if last&0xc7 != 0x05 || i < 3 {
			return false
		}
		if prefix, opcode := code[i-3], code[i-2]; prefix&0xf8 != 0x48 && prefix != 0x0f && opcode&0xfc != 0x80 {
			return false
		}
	}
	return i+4 <= len(code)
}

func splitAMD64(out, code []byte, at uint32) {
	for i, front, back := 0, 0, len(out); i < len(code); front++ {
		out[front] = code[i]
		if i++; startsAddress(code, i) {
			back -= 4
			binary.BigEndian.PutUint32(out[back:], binary.LittleEndian.Uint32(code[i:])+at+uint32(i))
			i += 4
		}
	}
}

func joinAMD64(code, in []byte, at uint32) {
	for i, front, back := 0, 0, len(in); i < len(code); front++ {
		code[i] = in[front]
		if i++; startsAddress(code, i) {
			back -= 4
			binary.LittleEndian.PutUint32(code[i:], binary.BigEndian.Uint32(in[back:])-at-uint32(i))
			i += 4
		}
	}
}

// An instruction for arm64 has four bytes. Its highest byte always stays in front. The other
// three move for a BL, for an ADRP, and for the instruction after an ADRP, which has the rest
// of the address.

func isBL(word uint32) bool   { return word&0xfc000000 == 0x94000000 }
func isADRP(word uint32) bool { return word&0x9f000000 == 0x90000000 }

func splitARM64(out, code []byte, at uint32) {
	i, front, back, afterADRP := 0, 0, len(out), false
	for ; i+4 <= len(code); i += 4 {
		word, pc := binary.LittleEndian.Uint32(code[i:]), at+uint32(i)
		switch {
		case isBL(word):
			word = word&0xff000000 | (word+pc/4)&0xffffff
		case isADRP(word): // the two bits in the highest byte become the highest ones of the page
			page := (word>>3&0x1ffffc | word>>29&3) + pc>>12
			word = word&0x9f00001f | page>>19&3<<29 | page&0x7ffff<<5
		}
		out[front] = byte(word >> 24)
		front++
		rest := front
		if isBL(word) || isADRP(word) || afterADRP {
			back -= 3
			rest = back
		} else {
			front += 3
		}
		out[rest], out[rest+1], out[rest+2] = byte(word>>16), byte(word>>8), byte(word)
		afterADRP = isADRP(word)
	}
	copy(out[front:], code[i:])
}

func joinARM64(code, in []byte, at uint32) {
	i, front, back, afterADRP := 0, 0, len(in), false
	for ; i+4 <= len(code); i += 4 {
		word, pc := uint32(in[front])<<24, at+uint32(i)
		front++
		rest := front
		if isBL(word) || isADRP(word) || afterADRP {
			back -= 3
			rest = back
		} else {
			front += 3
		}
		word |= uint32(in[rest])<<16 | uint32(in[rest+1])<<8 | uint32(in[rest+2])
		switch {
		case isBL(word):
			word = word&0xff000000 | (word-pc/4)&0xffffff
		case isADRP(word):
			page := (word>>29&3<<19 | word>>5&0x7ffff) - pc>>12
			word = word&0x9f00001f | page&3<<29 | page&0x1ffffc<<3
		}
		binary.LittleEndian.PutUint32(code[i:], word)
		afterADRP = isADRP(word)
	}
	copy(code[i:], in[front:])
}
