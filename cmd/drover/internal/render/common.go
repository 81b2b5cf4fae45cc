package render

import (
	"fmt"
	"io"
)

// Confirmation confirms an action on an object.
type Confirmation struct {
	Done string `json:"done"`
	Name string `json:"name"`
}

// WriteText implements View.
func (v Confirmation) WriteText(w io.Writer) { fmt.Fprintf(w, "%s %s\n", v.Done, v.Name) }

// None prints the message for an empty list.
func None(w io.Writer, what, next string) {
	fmt.Fprintf(w, "no %s; %s\n", what, next)
}
