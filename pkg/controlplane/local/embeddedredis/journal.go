package embeddedredis

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/fileguard"
)

// journal is a file with a snapshot of the data, and all changes since. It is empty, or has the
// journalHeader and records. A record is
//
//	4 bytes  the length of the body, big-endian
//	4 bytes  the CRC-32 of these 4 bytes
//	4 bytes  the CRC-32 of the body
//	the body the time, then for each change the database, the number of strings, and each string
//	         after its length. The numbers are unsigned varints.
type journal struct {
	path string
	file *os.File // nil if it must be opened
	size int64
	// guard watches the file. It is nil for the draft of a snapshot.
	guard *fileguard.Guard
	// unsaved is what must still be appended. It stays while the disk is full.
	unsaved []byte
	// excess is by how much the file was too long after the last attempt to shorten it.
	excess int64
}

const (
	journalHeader = "dapr redis journal 2\n"
	recordHeader  = 12
	// journalSlack is by how many bytes the journal may exceed twice the size of the data.
	journalSlack = 8 << 20
)

// record has the changes of one command, script or transaction. A restart finds all of them or none.
type record struct {
	at      int64 // in Unix milliseconds
	changes []change
}

type change struct {
	db      int
	command []string
}

var errDamaged = errors.New("it is damaged: move it away to start without data")

// openJournal calls apply with each record, and cuts off an incomplete last one.
func openJournal(path string, apply func(record)) (*journal, error) {
	if err := atomicfile.MakeDirectory(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := readJournal(bufio.NewReaderSize(f, 64<<10), apply)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	_ = os.Remove(path + ".new") // a kill during replace leaves it
	if err := f.Truncate(size); err != nil {
		return nil, err
	}
	j := &journal{path: path, size: size}
	return j, j.open()
}

// open opens the file that is at the path, and watches it.
func (j *journal) open() (err error) {
	if j.file, err = os.OpenFile(j.path, os.O_APPEND|os.O_WRONLY, 0o600); err != nil {
		return err
	}
	if err := atomicfile.SyncDirectory(filepath.Dir(j.path)); err != nil {
		return errors.Join(err, j.close())
	}
	if j.guard, err = fileguard.New(fileguard.RestartLocalService(), fileguard.Target{Path: j.path, AppendOnly: true}); err != nil {
		return errors.Join(err, j.close())
	}
	return nil
}

// readJournal returns the size of the complete records with the header. A kill can cut the last
// record short, and a power failure can also fill it up with zeros.
func readJournal(r *bufio.Reader, apply func(record)) (size int64, err error) {
	header, err := r.Peek(len(journalHeader))
	switch text := string(header); {
	case err != nil && !errors.Is(err, io.EOF):
		return 0, err
	case text == journalHeader:
	case strings.HasPrefix(journalHeader, strings.TrimRight(text, "\x00")):
		_, _ = r.Discard(len(header)) // they are in the buffer
		return 0, onlyZeros(r)
	case strings.HasPrefix(text, strings.TrimRight(journalHeader, "2\n")):
		return 0, errors.New("a newer version of dapr has written it: upgrade, or move it away to start without data")
	default:
		return 0, errDamaged
	}
	n, _ := r.Discard(len(header))
	var body bytes.Buffer
	for size = int64(n); ; size += int64(recordHeader + body.Len()) {
		switch err := readRecord(r, &body); {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return size, nil
		case errors.Is(err, errDamaged):
			return size, onlyZeros(r)
		case err != nil:
			return size, err
		}
		next, err := parseRecord(body.Bytes())
		if err != nil {
			return size, err
		}
		apply(next)
	}
}

func readRecord(r io.Reader, body *bytes.Buffer) error {
	var header [recordHeader]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return err
	}
	if crc32.ChecksumIEEE(header[:4]) != binary.BigEndian.Uint32(header[4:]) {
		return errDamaged
	}
	body.Reset()
	if _, err := io.CopyN(body, r, int64(binary.BigEndian.Uint32(header[:]))); err != nil {
		return err
	}
	if crc32.ChecksumIEEE(body.Bytes()) != binary.BigEndian.Uint32(header[8:]) {
		return errDamaged
	}
	return nil
}

// onlyZeros returns errDamaged if anything else is left to read.
func onlyZeros(r io.ByteReader) error {
	for {
		switch b, err := r.ReadByte(); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case b != 0:
			return errDamaged
		}
	}
}

func parseRecord(body []byte) (r record, err error) {
	number := func() uint64 {
		n, length := binary.Uvarint(body)
		if length <= 0 {
			body, err = nil, errDamaged
			return 0
		}
		body = body[length:]
		return n
	}
	r.at = int64(number())
	for len(body) > 0 {
		c := change{db: int(number())}
		for n := number(); n > 0; n-- {
			length := number()
			if err != nil || length > uint64(len(body)) {
				return r, errDamaged
			}
			c.command, body = append(c.command, string(body[:length])), body[length:]
		}
		if c.db < 0 || len(c.command) == 0 {
			return r, errDamaged
		}
		r.changes = append(r.changes, c)
	}
	return r, err
}

func appendRecord(b []byte, r record) []byte {
	start := len(b)
	b = binary.AppendUvarint(append(b, make([]byte, recordHeader)...), uint64(r.at))
	for _, c := range r.changes {
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(c.db)), uint64(len(c.command)))
		for _, s := range c.command {
			b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
		}
	}
	header, body := b[start:], b[start+recordHeader:]
	binary.BigEndian.PutUint32(header, uint32(len(body)))
	binary.BigEndian.PutUint32(header[4:], crc32.ChecksumIEEE(header[:4]))
	binary.BigEndian.PutUint32(header[8:], crc32.ChecksumIEEE(body))
	return b
}

// add adds a record for the next flush.
func (j *journal) add(r record) {
	if j.size == 0 && len(j.unsaved) == 0 {
		j.unsaved = []byte(journalHeader)
	}
	j.unsaved = appendRecord(j.unsaved, r)
}

// flush writes the added records. After an error, the next call goes on where this one has ended. It
// reports a lost file even if there are none.
func (j *journal) flush() error {
	if j.file == nil {
		if err := j.open(); err != nil {
			return err
		}
	}
	if err := j.guard.Check(); err != nil || len(j.unsaved) == 0 {
		return err
	}
	n, err := j.file.Write(j.unsaved)
	j.size += int64(n)
	if j.unsaved = j.unsaved[n:]; err == nil {
		j.unsaved = nil
	}
	return err
}

// replace replaces the file with the records of a snapshot. If it fails, the file stays as it was.
func (j *journal) replace(snapshot func(add func(record))) error {
	f, err := os.OpenFile(j.path+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	next := &journal{path: j.path, file: f}
	snapshot(func(r record) {
		if err != nil {
			return
		}
		if next.add(r); len(next.unsaved) > 256<<10 {
			err = next.flush()
		}
	})
	// The snapshot must not replace a copy that the user has restored. Windows cannot rename open files.
	if err = errors.Join(err, next.flush(), f.Sync(), next.close(), j.guard.Check()); err == nil {
		err = j.close()
	}
	if err == nil {
		err = atomicfile.Rename(f.Name(), j.path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	*j = *next
	return j.open()
}

// close closes the file until the next flush.
func (j *journal) close() error {
	f := j.file
	j.guard.Close()
	if j.file, j.guard = nil, nil; f == nil {
		return nil
	}
	return f.Close()
}
