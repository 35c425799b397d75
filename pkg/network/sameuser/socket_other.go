//go:build !linux && !darwin

package sameuser

import "os"

func peerUser(int) (int, error) { return os.Getuid(), nil }
