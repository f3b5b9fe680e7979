// A bare memberlist node whose timing comes from the command line, so that the benchmark can give it picored's.
// The arguments after the options are the addresses to join. It prints its events as the interop tests' program does.
package main

import (
	"encoding/base64"
	"flag"
	"fmt"
	"log"

	"github.com/hashicorp/memberlist"
)

type events struct{}

func (events) NotifyJoin(n *memberlist.Node) {
	fmt.Printf("{\"event\":\"join\",\"name\":%q}\n", n.Name)
}
func (events) NotifyLeave(n *memberlist.Node) {
	fmt.Printf("{\"event\":\"leave\",\"name\":%q}\n", n.Name)
}
func (events) NotifyUpdate(n *memberlist.Node) {}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	c := memberlist.DefaultLANConfig()
	flag.StringVar(&c.Name, "name", "", "the member's name")
	flag.StringVar(&c.BindAddr, "bind", "", "its address")
	key := flag.String("key", "", "the key, in base64")
	flag.DurationVar(&c.ProbeInterval, "probe_interval", 0, "as in picored.json")
	flag.DurationVar(&c.ProbeTimeout, "probe_timeout", 0, "as in picored.json")
	flag.DurationVar(&c.GossipInterval, "gossip_interval", 0, "as in picored.json")
	flag.DurationVar(&c.PushPullInterval, "push_pull_interval", 0, "as in picored.json")
	flag.IntVar(&c.GossipNodes, "gossip_nodes", 0, "as in picored.json")
	flag.IntVar(&c.SuspicionMult, "suspicion_mult", 0, "as in picored.json")
	flag.IntVar(&c.IndirectChecks, "indirect_checks", 0, "as in picored.json")
	likeSerf := flag.Bool("like_serf", false, "announces Serf's delegate versions, so that it can join picored")
	flag.Parse()
	if *likeSerf {
		c.DelegateProtocolMin, c.DelegateProtocolMax, c.DelegateProtocolVersion = 2, 5, 5
	}

	var err error
	c.SecretKey, err = base64.StdEncoding.DecodeString(*key)
	check(err)
	c.Events = events{}
	list, err := memberlist.Create(c)
	check(err)
	fmt.Println(`{"event":"ready"}`)
	if flag.NArg() > 0 {
		_, err = list.Join(flag.Args())
		check(err)
	}
	select {}
}
