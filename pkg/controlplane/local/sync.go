package local

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	natsserver "github.com/nats-io/nats-server/v2/server"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

// The server writes a message to its file before it acknowledges it. Its option SyncAlways would sync each message by
// itself, so that 32 publishers got no more done than one. Instead, the relay holds back the server's responses until the
// files of messages are synced.

// blockExtension ends the names of the files of messages. The names are rising numbers.
const blockExtension = ".blk"

// blockSyncer syncs the files to which the server has appended. It is not for concurrent use.
type blockSyncer struct {
	dir      string
	syncFile func(*os.File) error
	// number is that of the last block at the last sync, and info was its state. info is nil before the first sync.
	number int
	info   fs.FileInfo
}

// sync puts all messages on the disk that the server has written so far.
func (s *blockSyncer) sync() error {
	numbers, err := s.list()
	if len(numbers) == 0 {
		return ignoreMissing(err)
	}
	last := numbers[len(numbers)-1]
	if s.info == nil || last < s.number { // a purge may begin the numbers again
		s.number = numbers[0]
	}
	for _, number := range numbers {
		if number < s.number {
			continue
		}
		if err := ignoreMissing(s.syncBlock(number)); err != nil {
			return err
		}
	}
	return nil
}

// list returns the numbers of the blocks in order.
func (s *blockSyncer) list() (numbers []int, err error) {
	entries, err := os.ReadDir(s.dir)
	for _, e := range entries {
		name, isBlock := strings.CutSuffix(e.Name(), blockExtension)
		if number, err := strconv.Atoi(name); isBlock && err == nil {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	return numbers, err
}

// syncBlock syncs a block, unless it is as it was at the last sync.
func (s *blockSyncer) syncBlock(number int) error {
	name := strconv.Itoa(number) + blockExtension
	info, err := os.Stat(filepath.Join(s.dir, name))
	if err != nil {
		return err
	}
	isKnown := s.info != nil && number == s.number && os.SameFile(s.info, info)
	if isKnown && info.Size() == s.info.Size() {
		return nil
	}
	if err := s.syncIn(s.dir, name); err != nil {
		return err
	}
	if !isKnown {
		if err := atomicfile.SyncDirectory(s.dir); err != nil {
			return err
		}
	}
	s.number = number
	s.info = info
	return nil
}

// syncIn opens the file through a root, because on Windows the server can then delete it meanwhile.
func (s *blockSyncer) syncIn(dir, name string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	file, err := root.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	return s.syncFile(file)
}

// syncStream syncs the description of the stream, without which the server would not load its blocks, and the directories
// that lead to it from top.
func (s *blockSyncer) syncStream(top string) error {
	stream := filepath.Dir(s.dir)
	err := errors.Join(s.syncIn(stream, natsserver.JetStreamMetaFile), s.syncIn(stream, natsserver.JetStreamMetaFileSum))
	for dir := stream; err == nil && len(dir) >= len(top) && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		err = atomicfile.SyncDirectory(dir)
	}
	return err
}

// ignoreMissing leaves files to the file guard that the server or the user has deleted.
func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
