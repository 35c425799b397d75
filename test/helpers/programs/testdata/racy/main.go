// Command racy has a data race, and is then killed.
package main

import (
	"os"
	"sync"
)

var shared int

func main() {
	var both sync.WaitGroup
	both.Add(1)
	go func() {
		shared++
		both.Done()
	}()
	shared++
	both.Wait()
	if self, err := os.FindProcess(os.Getpid()); err == nil {
		_ = self.Kill()
	}
}
