package volumes

// Borrows is the name under which release 0.3.0 has exposed SentByOther.
//
// Deprecated: use SentByOther.
func (c *Common) Borrows(dir string) bool {
	return c.SentByOther(dir)
}
