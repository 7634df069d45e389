# Settings of Clew. `clew config --config /etc/clew/clew.yaml` shows all settings and checks this file.
data_dir: /var/lib/clew

# Let other machines send spans and query. For changes, they need the token that
# `sudo clew token admin --config /etc/clew/clew.yaml` prints:
# listen_host: 0.0.0.0

# Let only clients with a token send spans and query (clew token new NAME --rights read --file FILE):
# access:
#   file: /etc/clew/access.yaml

# Store blocks in a bucket instead of below data_dir:
# bucket:
#   url: s3://traces/prod
#   region: eu-central-1

# Delete spans after this time:
# compactor:
#   retention:
#     age: 14d
