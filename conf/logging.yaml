# What is logged, and where. The file lies beside zoo.cfg or server.properties; without it these values hold.

# error, warn, info, debug or trace
level: info

# levels of parts of the program: modules of zk-server, of the broker, and what both share
# levels:
#   zk_server::net: debug
#   broker::controller: debug
#   service_common::zk_client: warn

# what goes to the console (zookeeper-USER-server-HOST.out or kafkaServer.out of a server in the
# background; the log file is zookeeper-USER-server-HOST.log in ZOO_LOG_DIR or server.log in LOG_DIR):
#   auto     everything in the foreground and for zkServer.sh, whose .out file grows until the next
#            start; startup for Kafka's scripts in the background, where a log file has everything
#   all      everything
#   startup  warnings, errors, starting and stopping
#   off      nothing
console: auto

# a log file of this size is renamed to NAME.1, and so many of those are kept
max_size: 256MB
max_files: 20
