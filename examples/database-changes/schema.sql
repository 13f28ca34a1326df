CREATE TABLE products (
  id serial PRIMARY KEY,
  name text NOT NULL,
  price numeric(8, 2) NOT NULL,
  stock integer NOT NULL
);

INSERT INTO products (name, price, stock) VALUES
  ('Rye flour', 3.20, 40),
  ('Spelt flour', 4.10, 25),
  ('Rolled oats', 2.45, 60),
  ('Semolina', 2.90, 18),
  ('Wheat bran', 1.75, 32);
