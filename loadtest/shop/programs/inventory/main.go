// Inventory is a gRPC server that knows how many items of a product are in stock.
package main

import (
	"context"
	"errors"
	"log"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// service uses well-known message types, so that the shop needs no generated code.
func service(ledger *os.File) *grpc.ServiceDesc {
	getStock := func(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		var product wrapperspb.Int64Value
		if err := decode(&product); err != nil {
			_, writeErr := ledger.WriteString("inventory\tfailed\n")
			return nil, errors.Join(err, writeErr)
		}
		_, err := ledger.WriteString("inventory\tok\n")
		return wrapperspb.Int64(product.Value % 17), err
	}
	return &grpc.ServiceDesc{
		ServiceName: "shop.StockService",
		Methods:     []grpc.MethodDesc{{MethodName: "GetStock", Handler: getStock}},
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	provider, err := startTracing(ctx)
	if err != nil {
		return err
	}
	ledger, err := os.OpenFile(filepath.Join(os.Getenv("SHOP_STATE"), "ledger"), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", os.Getenv("SHOP_INVENTORY"))
	if err != nil {
		return err
	}
	server := grpc.NewServer(grpc.StatsHandler(otelgrpc.NewServerHandler()))
	server.RegisterService(service(ledger), nil)
	context.AfterFunc(ctx, server.Stop)
	return errors.Join(server.Serve(listener), provider.Shutdown(context.Background()), ledger.Close())
}

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}
