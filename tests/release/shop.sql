-- The database of an application: generated keys, foreign keys, an enum, JSON, a trigger and a view.
create type order_state as enum ('new', 'paid', 'shipped', 'cancelled');
create table regions (id smallserial primary key, name varchar(40) not null unique);
create table customers (id serial primary key, region_id smallint not null references regions, name varchar(80) not null,
  email text unique, created_at timestamptz not null default now(), updated_at timestamptz not null default now());
create table products (id integer generated always as identity primary key, sku varchar(20) not null unique,
  price numeric(10, 2) not null check (price >= 0), attributes jsonb, active boolean not null default true);
create table orders (id bigserial primary key, customer_id int not null references customers,
  state order_state not null default 'new', placed date not null default current_date, note text);
create index on orders (customer_id);
create table order_lines (order_id bigint references orders on delete cascade, line smallint,
  product_id int not null references products, quantity int not null check (quantity > 0), primary key (order_id, line));
create function touch() returns trigger language plpgsql as $$ begin new.updated_at = now(); return new; end $$;
create trigger customers_touch before update on customers for each row execute function touch();
create view open_orders as select * from orders where state = 'new';

insert into regions (name) select 'region ' || n from generate_series(1, 30) n;
insert into customers (region_id, name, email) select n % 30 + 1, '客户 ' || n, n || '@example.com' from generate_series(1, 1000) n;
insert into products (sku, price, attributes) select 'SKU-' || n, n * 1.25, jsonb_build_object('size', n % 5) from generate_series(1, 200) n;
insert into orders (customer_id, state) select n % 1000 + 1, 'paid' from generate_series(1, 2500) n;
insert into order_lines select n, line, n * line % 200 + 1, line from generate_series(1, 2500) n, generate_series(1, 2) line;
