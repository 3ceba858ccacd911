// Commits transactions with Sarama, kafka-go or franz-go, and prints each committed value. The arguments are the library, a broker and a topic.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	retries = 300
	backoff = 100 * time.Millisecond
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// takeTurns lets two instances of a program keep their connections, and use one transactional id in turn.
func takeTurns(broker, topic string) {
	config := sarama.NewConfig()
	config.Version = sarama.V2_8_0_0
	config.Net.MaxOpenRequests = 1
	config.Metadata.Retry.Max = retries
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Producer.Retry.Max = retries
	config.Producer.Transaction.ID = "turns"
	config.Producer.Transaction.Retry.Max = retries
	instances := []sarama.Client{must(sarama.NewClient([]string{broker}, config)), must(sarama.NewClient([]string{broker}, config))}

	// Only the last turn writes. Sarama also ends on Apache's broker if the markers of the previous turn are still on their way.
	for turn := range 4 {
		check(must(sarama.NewSyncProducerFromClient(instances[turn%2])).Close())
	}
	producer := must(sarama.NewSyncProducerFromClient(instances[0]))
	check(producer.BeginTxn())
	_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder("sarama")})
	check(err)
	check(producer.CommitTxn())
	fmt.Println("sarama")
}

// repeat calls again after the error codes that any broker may answer. A lost connection ends the program.
func repeat(call func() error) {
	err := call()
	for range retries {
		var code kafka.Error
		if !errors.As(err, &code) || !(code.Temporary() || code == kafka.ConcurrentTransactions) {
			break
		}
		time.Sleep(backoff)
		err = call()
	}
	check(err)
}

// transact opens and commits transactions. kafka-go cannot put records into them, so it writes one after them.
func transact(client *kafka.Client, topic, id string) {
	ctx := context.Background()
	var session *kafka.ProducerSession
	repeat(func() error {
		answer := must(client.InitProducerID(ctx, &kafka.InitProducerIDRequest{
			TransactionalID: id, TransactionTimeoutMs: 60000, ProducerID: -1, ProducerEpoch: -1,
		}))
		session = answer.Producer
		return answer.Error
	})

	for range 4 {
		repeat(func() error {
			return must(client.AddPartitionsToTxn(ctx, &kafka.AddPartitionsToTxnRequest{
				TransactionalID: id, ProducerID: session.ProducerID, ProducerEpoch: session.ProducerEpoch,
				Topics: map[string][]kafka.AddPartitionToTxn{topic: {{Partition: 0}}},
			})).Topics[topic][0].Error
		})
		repeat(func() error {
			return must(client.EndTxn(ctx, &kafka.EndTxnRequest{
				TransactionalID: id, ProducerID: session.ProducerID, ProducerEpoch: session.ProducerEpoch, Committed: true,
			})).Error
		})
	}

	repeat(func() error {
		records := kafka.NewRecordReader(kafka.Record{Value: kafka.NewBytes([]byte(id))})
		return must(client.Produce(ctx, &kafka.ProduceRequest{Topic: topic, RequiredAcks: kafka.RequireAll, Records: records})).Error
	})
	fmt.Println(id)
}

// shareClient lets several producers use one pool of connections.
func shareClient(broker, topic string) {
	client := &kafka.Client{Addr: kafka.TCP(broker), Timeout: time.Minute}
	var producers sync.WaitGroup
	for number := range 6 {
		producers.Go(func() { transact(client, topic, fmt.Sprint("kafka-go-", number)) })
	}
	producers.Wait()
}

// commitInARow begins each transaction while the markers of the previous one are on their way.
func commitInARow(broker, topic string) {
	ctx := context.Background()
	client := must(kgo.NewClient(kgo.SeedBrokers(broker), kgo.DefaultProduceTopic(topic), kgo.TransactionalID("row")))
	for number := range 4 {
		value := fmt.Sprint("franz-go-", number)
		check(client.BeginTransaction())
		check(client.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
		check(client.EndTransaction(ctx, kgo.TryCommit))
		fmt.Println(value)
	}
}

func main() {
	log.SetFlags(0)
	libraries := map[string]func(broker, topic string){"sarama": takeTurns, "kafka-go": shareClient, "franz-go": commitInARow}
	libraries[os.Args[1]](os.Args[2], os.Args[3])
}
