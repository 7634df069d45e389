CREATE DATABASE products;
CREATE DATABASE sales;

\connect products
CREATE TABLE products (id int PRIMARY KEY, name text, cents int);
INSERT INTO products SELECT i, 'product ' || i, 500 + i FROM generate_series(0, 999) i;
CREATE TABLE authors (id int PRIMARY KEY, name text);
INSERT INTO authors SELECT i, 'author ' || i FROM generate_series(0, 999) i;
CREATE UNLOGGED TABLE reviews (product_id int, author int, stars int);
INSERT INTO reviews SELECT i / 30, i % 1000, 1 + i % 5 FROM generate_series(0, 1199999) i;
CREATE INDEX reviews_by_product ON reviews (product_id);
VACUUM ANALYZE;

\connect sales
CREATE TABLE orders (id serial PRIMARY KEY, customer text, country text);
CREATE INDEX ON orders (customer, id);
CREATE TABLE refunds (id serial PRIMARY KEY, pending bool);
