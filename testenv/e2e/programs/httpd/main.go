// Command httpd is an ordinary Go web server that counts its requests. It makes no allowance for drover, so it listens
// with Go's default, multipath TCP.
package main

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"sync/atomic"
)

func main() {
	at := flag.String("listen", ":8080", "address to listen at")
	flag.Parse()
	var served atomic.Int64
	http.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, served.Add(1)) })
	fmt.Fprintln(os.Stderr, http.ListenAndServe(*at, nil))
	os.Exit(1)
}
