import{a}from"./chunk-MNTXE7OH.js";import"./chunk-4NJ5H2ZZ.js";import"./chunk-K4YVLVPP.js";import"./chunk-7Q7WQIR6.js";import"./chunk-SQE76S5B.js";export{a as open};
