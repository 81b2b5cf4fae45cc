// Package bench measures the figures in drover's documentation on test hosts. Nothing here passes or fails on timing.
//
// BenchmarkBlackout and BenchmarkRefusal time one small case each. BenchmarkCompare moves the same programs over the
// same links with drover and by hand (CRIU, tar, zstd, SSH, and CRIU's post-copy). On a kernel with soft-dirty, which
// package vm provides, it adds CRIU's pre-dump and go-criu's phaul. `make bench-report` writes the results to
// docs/benchmarks with package report. The default cases take about half an hour on a quiet machine; the flags in
// options_test.go select others:
//
//	make bench-report BENCH='-programs redis -loads 10000 -sizes 1G -links 10g -repeat 20'
//	make bench-report BENCH='-sizes 64M,256M,1G,4G -links unlimited,10g,1g,200m'
//
// `make bench-features` collects the figures that benchmarks here and elsewhere print with package sample.
//
// BenchmarkDatabase moves PostgreSQL under load and compares it with a Redis as large as its buffers and with a move by
// hand. With -buffers 64 it takes a minute:
//
//	go test ./testenv/bench -run '^$' -bench Database -benchtime 1x -timeout 60m -v
//
// BenchmarkWideTrees and BenchmarkWideDatabase move trees with many processes, threads or sockets. -only chooses among
// them, and -release COMMIT measures an earlier drover:
//
//	go test ./testenv/bench -run '^$' -bench Wide -benchtime 1x -timeout 60m -v
//
// BenchmarkPredictions moves all of those in an order that -order draws, and compares each pause with its prediction.
package bench
