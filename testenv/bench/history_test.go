package bench

import (
	"strconv"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/testenv/bench/report"
	"drover/testenv/host/hosttest"
)

// fillPages gives ARGV[1] keys a value of one page of random bytes. changePages rewrites a part of one in a hundred in
// place; new values would also change the pages around them.
const (
	fillPages = `local pool = {}
for i = 1, 1000000 do pool[i] = string.char(math.random(0, 255)) end
pool = table.concat(pool)
for i = 1, tonumber(ARGV[1]) do
	local at = math.random(1, 990000)
	redis.call('set', 'page:' .. i, pool:sub(at, at + 3999) .. i)
end`
	changePages = `math.randomseed(redis.call('time')[2])
for i = 1, tonumber(ARGV[1]) / 100 do
	redis.call('setrange', 'page:' .. math.random(1, tonumber(ARGV[1])), 2000, tostring(math.random()))
end`
)

// BenchmarkHistory measures what 24 older points of a redis take, when 1 % of it changes from each to the next.
func BenchmarkHistory(b *testing.B) {
	machine(b)
	c, client := newHosts(b)
	g := &ground{Cluster: c, client: client}
	keys := int(*pointsSize) << 8
	eval := func(script string) {
		hosttest.Run(b, client, "redis-cli", "-e", "-h", droverAddress, "eval", script, "0", strconv.Itoa(keys))
	}
	for b.Loop() {
		startDrover(b, g, "redis", report.Case{Program: "redis"})
		hosttest.Eventually(b, "redis answers", func() bool { return g.pingRedis(b.Context()) == nil })
		eval(fillPages)
		if _, err := c.Drover(b.Context(), "protect", "redis", "--every", "3s", "--keep", "24x3s", "--to", c.Workers[1].Name); err != nil {
			b.Fatal(err)
		}
		var list api.PointList
		for range 26 {
			eval(changePages)
			last := g.redis(b).Newest.Time
			hosttest.Eventually(b, "there is a new point", func() bool { return g.redis(b).Newest.Time.After(last) })
		}
		if err := c.JSON(b.Context(), &list, "points", "redis"); err != nil {
			b.Fatal(err)
		}
		said := hosttest.Run(b, c.Workers[1].Host, "sh", "-c", "du -scB1 /var/lib/drover/points/redis/repository /var/lib/drover/points/redis/older-* | tail -1")
		older, err := strconv.ParseFloat(strings.Fields(said)[0], 64)
		one, failed := strconv.ParseFloat(strings.Fields(hosttest.Run(b, c.Workers[1].Host, "du", "-sB1", "/var/lib/drover/points/redis/a"))[0], 64)
		if err != nil || failed != nil {
			b.Fatal(err, failed)
		}
		b.Logf("%d points take %.0f MB beyond the newest, which has %.0f MB: %.2f times, to reach: 1.5", len(list.Points), older/1e6, one/1e6, older/one)
		b.ReportMetric(older/one, "x-one-point")
	}
}
