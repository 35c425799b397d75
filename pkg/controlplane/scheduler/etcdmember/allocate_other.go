//go:build !linux

package etcdmember

import "errors"

func allocate(string, int64) error { return errors.ErrUnsupported }
