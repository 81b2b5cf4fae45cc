// Command ring keeps blocks of 2 MiB in a ring, and turns it with mremap five times a second. The kernel then moves whole
// page tables. It never writes to a block again, and after each turn prints how many pages are not those of their block.
package main

import (
	"fmt"
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	page   = 4096
	block  = 512 * page
	blocks = 7
)

func main() {
	room, err := unix.Mmap(-1, 0, (blocks+2)*block, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	check(err)
	check(unix.Madvise(room, unix.MADV_NOHUGEPAGE)) // a huge page that moves is marked as written
	room = room[-uintptr(unsafe.Pointer(&room[0]))%block:]
	for at := 0; at < blocks*block; at += page {
		room[at] = byte(at/block + 1)
	}
	move := func(from, to int) { // the old place stays mapped, so that Go's runtime cannot take it
		const how = unix.MREMAP_MAYMOVE | unix.MREMAP_FIXED | unix.MREMAP_DONTUNMAP
		_, err := unix.MremapPtr(unsafe.Pointer(&room[from*block]), block, unsafe.Pointer(&room[to*block]), block, how)
		check(err)
	}
	turn := 0
	for range time.Tick(200 * time.Millisecond) {
		move(0, blocks)
		for i := range blocks {
			move(i+1, i)
		}
		turn++
		wrong := 0
		for at := 0; at < blocks*block; at += page {
			if room[at] != byte((at/block+turn)%blocks+1) {
				wrong++
			}
		}
		fmt.Println("turn", turn, "wrong", wrong)
	}
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "ring:", err)
		os.Exit(1)
	}
}
