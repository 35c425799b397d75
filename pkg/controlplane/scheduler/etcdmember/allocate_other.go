//go:build !linux

package etcdmember

import "errors"

func allocate(string, int64) error { return errors.ErrUnsupported }

// diskSize returns 0, which means an unknown size. Only Linux measures it, for the small disks of containers.
func diskSize(string) int64 { return 0 }
