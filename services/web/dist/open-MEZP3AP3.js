import{a}from"./chunk-XZZ2FYPS.js";import"./chunk-UCMHGEGF.js";import"./chunk-OCFKVBK4.js";import"./chunk-BFSI5M2J.js";import"./chunk-SQE76S5B.js";export{a as open};
