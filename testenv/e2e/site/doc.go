// Package site tests an ordinary site that leaves its old host for one with nothing but Debian and drover. The site has
// nginx with TLS, an application in Python, PostgreSQL and redis. Start with newSite. points_test.go protects
// another, of Apache, php-fpm and MariaDB.
package site
