package secrettext

// Advice is an error whose text is a constant of this project, and so has no secret. It stays whole where a component's
// secrets are hidden. With the password "password#", the advice to write %23 for the # of a password would otherwise
// lose two words, which would also give the password away.
type Advice string

// Error implements error.
func (a Advice) Error() string { return string(a) }
