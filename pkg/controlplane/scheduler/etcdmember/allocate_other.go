//go:build !linux

package etcdmember

import "errors"

func allocate(string, int64) error { return errors.ErrUnsupported }

// diskSize returns 0 for an unknown size. Small disks are those of containers, which run Linux.
func diskSize(string) int64 { return 0 }
