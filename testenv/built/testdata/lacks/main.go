// Command lacks prints whether it must do without the features of Linux 6.1, and those of 6.7.
package main

import (
	"fmt"

	"drover/internal/linux/oldkernel"
)

func main() { fmt.Print(oldkernel.Lacks(6, 1), oldkernel.Lacks(6, 7)) }
