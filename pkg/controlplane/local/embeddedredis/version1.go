package embeddedredis

import (
	"bufio"
	"cmp"
	_ "embed" // the script
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Version 1 of the journal has no header. Each entry is an array in the protocol of Redis: the time
// in nanoseconds, the number of the database, and a command as the client has sent it, also if it
// has failed. EVALSHA is written as EVAL with the script's text. That text is empty if the script
// was last sent before the embedded Redis started, or if the reply was NOSCRIPT.

// stateScript does what the script of state.redis did when version 1 was written.
//
//go:embed version1.lua
var stateScript string

func isVersion1(file string) bool {
	f, err := os.Open(file)
	if err != nil {
		return false // openJournal reports it
	}
	defer f.Close()
	var first [1]byte
	_, err = f.Read(first[:])
	return err == nil && first[0] == '*'
}

// loadVersion1 also recovers the writes of state.redis whose script has no text.
func (d *database) loadVersion1(file string, log *slog.Logger) error {
	// A client reacts to NOSCRIPT by sending the text, and from then on each entry has it. So if one entry
	// has the text, those without it have failed and were repeated.
	repeated := make(map[bool]bool) // by isStateWrite
	err := readVersion1(file, func(_ time.Time, _ int, command []string) {
		if command[0] == "EVAL" && len(command) > 1 && command[1] != "" {
			repeated[isStateWrite(command)] = true
		}
	})
	if err != nil {
		return err
	}
	lost, seed := 0, int64(0)
	err = readVersion1(file, func(at time.Time, db int, command []string) {
		switch verb := command[0]; {
		case verb == "XGROUP" && len(command) > 1 && strings.EqualFold(command[1], "SETID"): // it has failed
			return
		case verb != "EVAL" || len(command) == 1 || command[1] != "":
		case repeated[isStateWrite(command)]:
			return
		case isStateWrite(command):
			command[1] = stateScript
		default:
			lost++
		}
		// The time was the seed for SPOP, once for a whole transaction.
		if (command[0] == "SPOP" || command[0] == "EVAL") && seed != at.UnixNano() {
			seed = at.UnixNano()
			d.mini.Seed(int(seed))
		}
		d.setTime(at.UnixMilli())
		d.expire()
		d.replay(record{d.now, []change{{db, command}}})
	})
	if lost > 0 {
		log.Warn(fmt.Sprintf("%s has %d calls of scripts without their text: what they have changed is missing", file, lost))
	}
	return err
}

// isStateWrite reports whether an EVAL has the arguments of stateScript.
func isStateWrite(command []string) bool {
	keys := (len(command) - 3) / 5
	if keys < 1 || len(command) != 3+5*keys || command[2] != strconv.Itoa(keys) {
		return false
	}
	for operation := range slices.Chunk(command[3+keys:], 4) {
		if _, err := strconv.Atoi(operation[3]); err != nil || operation[0] != "set" && operation[0] != "delete" {
			return false
		}
	}
	return true
}

// readVersion1 calls apply with each entry. It leaves out an incomplete last one.
func readVersion1(file string, apply func(at time.Time, db int, command []string)) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	for r := bufio.NewReader(f); ; {
		words, err := readEntry(r)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read %s: %w", file, err)
		}
		at, err1 := strconv.ParseInt(words[0], 10, 64)
		db, err2 := strconv.Atoi(words[1])
		if err1 != nil || err2 != nil || db < 0 {
			return fmt.Errorf("read %s: %w", file, errDamaged)
		}
		apply(time.Unix(0, at), db, words[2:])
	}
}

// readEntry returns at least three strings, or io.EOF if the entry is incomplete.
func readEntry(r *bufio.Reader) (words []string, err error) {
	length := func(prefix string) (int64, error) {
		line, err := r.ReadString('\n')
		if err != nil {
			return 0, err
		}
		digits, found := strings.CutPrefix(strings.TrimSuffix(line, "\r\n"), prefix)
		n, err := strconv.ParseUint(digits, 10, 31)
		if err != nil || !found {
			return 0, errDamaged
		}
		return int64(n), nil
	}
	count, err := length("*")
	if err != nil {
		return nil, err
	}
	for range count {
		n, err := length("$")
		if err != nil {
			return nil, err
		}
		var word strings.Builder
		if _, err := io.CopyN(&word, r, n+2); err != nil {
			return nil, err
		}
		text, whole := strings.CutSuffix(word.String(), "\r\n")
		if !whole {
			return nil, cmp.Or(onlyZeros(r), io.EOF)
		}
		words = append(words, text)
	}
	if len(words) < 3 {
		return nil, errDamaged
	}
	return words, nil
}
