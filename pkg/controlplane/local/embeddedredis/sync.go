package embeddedredis

// sync puts all changes that the journal has got so far on the disk. No response leaves the server before that.
func (s *Server) sync() error {
	s.syncing.Lock()
	defer s.syncing.Unlock()
	written := s.written.Load()
	if written == s.synced {
		return nil
	}
	s.mu.Lock()
	file := s.journal.file
	s.mu.Unlock()
	if file == nil { // without a file, writes are refused
		return nil
	}
	if err := s.syncFile(file); err != nil {
		return err
	}
	s.synced = written
	return nil
}
