// Package boltfile opens and uses bbolt files that may be damaged.
package boltfile

import (
	"errors"
	"fmt"
	"os"
	"runtime/debug"

	"go.etcd.io/bbolt"
)

// ErrDamaged means that bbolt has panicked.
var ErrDamaged = errors.New("it is damaged")

// Open is bbolt.Open within Guard, for a file of this user only. After an error, the file is not locked.
func Open(path string, o bbolt.Options) (db *bbolt.DB, err error) {
	var file *os.File
	open := o.OpenFile
	if open == nil {
		open = os.OpenFile
	}
	o.OpenFile = func(name string, flag int, mode os.FileMode) (_ *os.File, err error) {
		file, err = open(name, flag, mode)
		return file, err
	}
	err = Guard(func() (err error) {
		db, err = bbolt.Open(path, 0o600, &o)
		return err
	})
	if errors.Is(err, ErrDamaged) { // bbolt would keep the lock
		unlock(file)
		file.Close()
	}
	return db, err
}

// Guard turns the panics and memory faults with which bbolt meets a damaged file into ErrDamaged.
func Guard(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w (%v)", ErrDamaged, r)
		}
	}()
	return f()
}
